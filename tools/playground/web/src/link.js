// A description and a trace as the fragment of a URL, which browsers do not send to the server.

/** @import { Search, Shared } from "./types.js" */

/**
 * A fragment is "#", the version of the format, a dot, and then JSON in zlib with its checksum, in base64url.
 * In version 1, there is always a trace and never a search.
 */
const PREFIX = "#2.";
const READABLE_PREFIXES = ["#1.", PREFIX];
const MAX_CHARACTERS = 16_000;
const MAX_UNPACKED_BYTES = 256 * 1024;

const TOO_LARGE = "it is too large for a link; send the description and the trace as files instead";
const BROKEN = "it is damaged or cut short; ask for it again";

/**
 * @param {Shared} shared
 * @throws {Error} If {@link decode} would refuse the result.
 */
export async function encode(shared) {
  const json = new Blob([JSON.stringify(shared)]);
  if (json.size > MAX_UNPACKED_BYTES) throw new Error(TOO_LARGE);
  const packed = new Response(json.stream().pipeThrough(new CompressionStream("deflate")));
  const bytes = new Uint8Array(await packed.arrayBuffer());
  const base64 = btoa(Array.from(bytes, (byte) => String.fromCharCode(byte)).join(""));
  const fragment = PREFIX + base64.replaceAll("+", "-").replaceAll("/", "_").replaceAll("=", "");
  if (fragment.length > MAX_CHARACTERS) throw new Error(TOO_LARGE);
  return fragment;
}

/**
 * @param {string} fragment
 * @returns {Promise<Shared>}
 * @throws {Error} If it is broken or too large.
 */
export async function decode(fragment) {
  if (fragment.length > MAX_CHARACTERS) throw new Error(TOO_LARGE);
  const prefix = READABLE_PREFIXES.find((readable) => fragment.startsWith(readable));
  if (!prefix) throw new Error("this version of the playground did not make it");
  let size = 0;
  // A short link can unpack to many megabytes.
  const limit = new TransformStream({
    transform(chunk, controller) {
      size += chunk.length;
      if (size > MAX_UNPACKED_BYTES) throw new Error(TOO_LARGE);
      controller.enqueue(chunk);
    },
  });
  let shared;
  try {
    const binary = atob(fragment.slice(prefix.length).replaceAll("-", "+").replaceAll("_", "/"));
    const packed = new Blob([Uint8Array.from(binary, (it) => it.charCodeAt(0))]).stream();
    const unpacked = packed.pipeThrough(new DecompressionStream("deflate")).pipeThrough(limit);
    shared = await new Response(unpacked).json();
  } catch (cause) {
    throw new Error(size > MAX_UNPACKED_BYTES ? TOO_LARGE : BROKEN, { cause });
  }
  const { description, search, trace, step } = shared ?? {};
  const hasValidTrace = trace === undefined || (typeof trace === "string" && Number.isInteger(step));
  const hasValidSearch = search === undefined || isSearch(search);
  if (typeof description !== "string" || !hasValidTrace || !hasValidSearch) throw new Error(BROKEN);
  return shared;
}

/**
 * @param {any} value
 * @returns {value is Search}
 */
function isSearch(value) {
  if (value?.kind === "check") return Number.isSafeInteger(value.maxStates);
  return value?.kind === "simulate" && Number.isSafeInteger(value.firstSeed) && Number.isSafeInteger(value.seeds);
}
