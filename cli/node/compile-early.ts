import { setFlagsFromString } from 'node:v8'

/**
 * By major version of V8: optimize a function after about a seventh of the usual number of calls. A node with one caller at a time runs each
 * of its functions a few hundred times a second, and would be slow for its first ten seconds (docs/internals/decisions/0025-nodes-compile-early.md).
 */
const FLAGS: Readonly<Record<string, string>> = {
  11: '--interrupt-budget=10000',
  12: '--invocation-count-for-turbofan=400',
  13: '--invocation-count-for-turbofan=400',
}

/** For the process of a node, before it does anything. Other versions of V8 keep their defaults: they would complain about unknown flags. */
export function compileEarly(): void {
  const flag = FLAGS[process.versions.v8.split('.')[0]!]
  if (flag !== undefined) setFlagsFromString(flag)
}
