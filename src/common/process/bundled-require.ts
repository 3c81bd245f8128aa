/**
 * Import this before a CommonJS package. When esbuild bundles such a package into an ES module, it replaces `require`
 * with a stub that throws even for Node's own modules, unless there is a global `require`. So this defines one, in such a
 * bundle only.
 */
try {
  if (typeof require === 'function') require('node:os')
} catch {
  globalThis.require ??= process.getBuiltinModule('node:module').createRequire(import.meta.url)
}
