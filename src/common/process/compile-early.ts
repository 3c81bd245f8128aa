import { setFlagsFromString } from 'node:v8'

/** The flags by major version of V8. An unlisted version keeps its defaults, as it may have dropped these flags. */
const FLAGS: Readonly<Record<string, readonly string[]>> = {
  // Node.js 20
  11: ['--interrupt-budget=10000'],
  // Node.js 22
  12: ['--invocation-count-for-turbofan=400'],
  // Node.js 24
  13: ['--invocation-count-for-turbofan=400'],
}
const THRESHOLD_FLAG = /^--(interrupt[-_]budget|invocation[-_]count)/

/**
 * Makes V8 optimize functions after fewer calls, unless `node` was started with such a threshold (decision 0103). This
 * affects the whole process, so call it only in processes that Holdfast owns. Call it after their modules are loaded,
 * because changing a flag invalidates Node's code cache.
 */
export function compileEarly(): void {
  if (process.execArgv.some((flag) => THRESHOLD_FLAG.test(flag))) return
  const [major] = process.versions.v8.split('.')
  for (const flag of FLAGS[major!] ?? []) setFlagsFromString(flag)
}
