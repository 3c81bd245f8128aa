import { expect, it } from 'vitest'
import type { AppPorts } from '../../../../src/app/runtime/base/ports.js'
import { Waker } from '../../../../src/app/runtime/routing/waker.js'

it('a waiting caller rewrites the wake key once a second', async () => {
  let nowMs = 0
  const writtenAtMs: number[] = []
  const db = { getEntry: async () => ({}), put: async () => writtenAtMs.push(nowMs) }
  const waker = new Waker({ db, clock: { monotonicMs: () => nowMs } } as unknown as AppPorts, 'shop')
  for (; nowMs <= 2_500; nowMs += 500) await waker.wake()
  expect(writtenAtMs).toEqual([0, 1_000, 2_000])
})
