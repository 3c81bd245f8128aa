import { spawnSync } from 'node:child_process'
import { expect, it } from 'vitest'

const MODULE = new URL('../../../src/common/process/compile-early.js', import.meta.url).href
const isListed = Number.parseInt(process.versions.v8, 10) <= 13

/** Calls `compileEarly` in a new process. The tag of V8's code cache shows whether a flag has changed. */
function compileEarlyWith(flags: readonly string[]): { hasChanged: boolean; errors: string } {
  const script = `
    import { cachedDataVersionTag } from 'node:v8'
    import { compileEarly } from '${MODULE}'
    const before = cachedDataVersionTag()
    compileEarly()
    console.log(cachedDataVersionTag() !== before)`
  const { stdout, stderr } = spawnSync(process.execPath, [...flags, '--input-type=module', '-e', script], {
    encoding: 'utf8',
  })
  return { hasChanged: JSON.parse(stdout), errors: stderr }
}

it('sets only flags that this version of V8 knows', () => {
  expect(compileEarlyWith([])).toEqual({ hasChanged: isListed, errors: '' })
})

it('keeps the thresholds that the operator has chosen', () => {
  const flag = process.versions.v8.startsWith('11.')
    ? '--interrupt_budget=50000'
    : '--invocation-count-for-turbofan=2000'
  expect(compileEarlyWith([flag])).toEqual({ hasChanged: false, errors: '' })
})
