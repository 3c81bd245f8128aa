import { describe, expect, it } from 'vitest'
import { type RestoreCase, runWithRestore } from './harness.js'
import { DIFFERENT_STARTS, REPEATED_STARTS } from './starts.js'
import { DIFFERENT_STEPS, REPEATED_STEPS, UNRECOGNIZABLE_STEPS } from './steps.js'

const rowsOf = (cases: readonly RestoreCase[]) => cases.map((each) => [each.title, each] as const)

describe('work that is repeated after a restore keeps its key', () => {
  async function expectChargedOnce(_: string, each: RestoreCase) {
    const { charged, ignored = charged } = each
    expect(await runWithRestore(each)).toEqual({ charged, ignored })
  }

  it.each(rowsOf(REPEATED_STARTS))('%s', expectChargedOnce)
  it.each(rowsOf(REPEATED_STEPS))('%s', expectChargedOnce)
})

describe('different work never shares a key', () => {
  async function expectNoneIgnored(_: string, each: RestoreCase) {
    expect(await runWithRestore(each)).toEqual({ charged: each.charged, ignored: [] })
  }

  it.each(rowsOf(DIFFERENT_STARTS))('%s', expectNoneIgnored)
  it.each(rowsOf(DIFFERENT_STEPS))('%s', expectNoneIgnored)
})

describe('work that may be different gets a new key', () => {
  it.each(rowsOf(UNRECOGNIZABLE_STEPS))('%s', async (_, each) => {
    expect(await runWithRestore(each)).toEqual({ charged: ['a', 'a', 'b', 'b'], ignored: [] })
  })
})
