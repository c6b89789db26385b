// As much of WASI as the engine uses: the standard streams and random bytes. No files, no sockets.

const SUCCESS = 0;
const NOT_SUPPORTED = 58;

/**
 * Runs the engine once, in new memory.
 * @param {WebAssembly.Module} module
 * @param {string} input All of standard input.
 * @param {(line: string) => void} onLine Gets each line of standard output at once.
 * @throws {Error} If the engine traps, with what it has written to standard error.
 */
export async function run(module, input, onLine) {
  let unread = new TextEncoder().encode(input);
  const decoder = new TextDecoder();
  let output = "";
  let errors = "";

  // Growing the memory replaces its buffer.
  const buffer = () => /** @type {WebAssembly.Memory} */ (instance.exports.memory).buffer;
  /** @type {(address: number, value: number) => void} */
  const store = (address, value) => new DataView(buffer()).setUint32(address >>> 0, value, true);
  /** @type {(address: number) => number} */
  const load = (address) => new DataView(buffer()).getUint32(address >>> 0, true);
  /** @type {(list: number, count: number) => Uint8Array[]} */
  const vectors = (list, count) =>
    Array.from({ length: count }, (_, index) => {
      const entry = list + 8 * index;
      return new Uint8Array(buffer(), load(entry), load(entry + 4));
    });

  /** @type {Record<string, (a: number, b: number, c: number, d: number) => number>} */
  const calls = {
    fd_read(_stream, list, count, result) {
      const before = unread.length;
      for (const vector of vectors(list, count)) {
        vector.set(unread.subarray(0, vector.length));
        unread = unread.subarray(vector.length);
      }
      store(result, before - unread.length);
      return SUCCESS;
    },
    fd_write(stream, list, count, result) {
      let written = 0;
      for (const vector of vectors(list, count)) {
        written += vector.length;
        const text = decoder.decode(vector, { stream: true });
        if (stream === 1) output += text;
        else errors += text;
      }
      const lines = output.split("\n");
      output = lines.pop() ?? "";
      lines.forEach((line) => onLine(line));
      store(result, written);
      return SUCCESS;
    },
    environ_sizes_get(count, size) {
      store(count, 0);
      store(size, 0);
      return SUCCESS;
    },
    random_get(address, length) {
      crypto.getRandomValues(new Uint8Array(buffer(), address >>> 0, length));
      return SUCCESS;
    },
    proc_exit(code) {
      throw new Error(`exit code ${code}`);
    },
  };
  const names = WebAssembly.Module.imports(module).map(({ name }) => name);
  const imports = names.map((name) => [name, calls[name] ?? (() => NOT_SUPPORTED)]);
  const instance = await WebAssembly.instantiate(module, {
    wasi_snapshot_preview1: Object.fromEntries(imports),
  });
  try {
    /** @type {() => void} */ (instance.exports._start)();
  } catch (cause) {
    throw new Error(errors.trim() || String(cause), { cause });
  }
}
