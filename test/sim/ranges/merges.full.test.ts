import { it } from 'vitest'
import { expectQueueToCollapse } from './merge-fixture.js'

it.each([false, true])(
  'a queue that was drained through 500 splits is back to three ranges (transactional consumer: %s)',
  async (isTransactional) => {
    await expectQueueToCollapse({ splits: 500, isTransactional, withinMs: 60_000 })
  },
)
