const js = require("@eslint/js");

const globals = { crypto: false, process: false };

module.exports = [js.configs.recommended, { languageOptions: { sourceType: "commonjs", globals } }];
