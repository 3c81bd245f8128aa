// Errors and labels name the collection that they are about.
import { expect, it } from 'vitest'
import { queueName } from '../../../../src/app/model/entity/collections/rows.js'
import { timerLabel } from '../../../../src/app/runtime/storage/inspect/failures.js'
import { simulate, testEntity } from '../../../../src/testing/index.js'
import { Paid, Wallet } from '../../runtime/collections/wallets.js'

it('a value that cannot be in a key is refused with its collection', () => {
  const pay = () => testEntity(Wallet).call.pay([{ id: null as never, cents: 1 }])
  expect(pay).toThrow('the field id in a key of paid is null')
})

it('app.index says that it takes a collection, and not its name', async () => {
  const cluster = simulate({ seed: 1, nodes: 1 })
  await cluster.run(async () => {
    const app = await cluster.app({ name: 'bank' })
    expect(() => app.index(Wallet, Paid.name as never)).toThrow('the result of collection() instead of its name')
  })
})

it('the timer that expires rows is shown with its collection', () => {
  expect(timerLabel(queueName('paid', 60_000))).toBe('expiry timer for rows of paid')
})
