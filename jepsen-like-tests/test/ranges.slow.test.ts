import { expect, it } from 'vitest'
import { type Holdfast, HoldfastError } from '../../src/client/index.js'
import { rangeNemeses } from '../nemeses/ranges.js'
import { chooseNodes } from '../nemeses/targets.js'
import type { NemesisContext } from '../nemeses/types.js'

const internalError = new HoldfastError('INTERNAL', 'broken invariant', { mayHaveBeenApplied: false })
const reject = (): Promise<never> => Promise.reject(internalError)

it('nemeses report INTERNAL errors from their own calls', async () => {
  const reported: unknown[] = []
  const db = { cluster: { split: reject, status: reject } } as unknown as Holdfast
  const cluster = { nodes: [], busiestLeader: reject }
  const onCallError = (error: unknown): void => void reported.push(error)
  const context = { cluster, db, onCallError, random: () => 0, splitKey: () => 'm' } as unknown as NemesisContext
  for (const nemesis of rangeNemeses) {
    reported.length = 0
    expect(await nemesis.inject(context), nemesis.name).toBe(null)
    expect(new Set(reported), nemesis.name).toEqual(new Set([internalError]))
  }
  reported.length = 0
  expect(await chooseNodes(context, 'leader')).toBe(null)
  expect(reported).toEqual([internalError])
})
