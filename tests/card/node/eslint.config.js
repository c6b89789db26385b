import js from "@eslint/js";

const globals = { AbortController: false, clearTimeout: false, performance: false, setTimeout: false };

export default [js.configs.recommended, { files: ["recipe.js", "use-*.js"], languageOptions: { globals } }];
