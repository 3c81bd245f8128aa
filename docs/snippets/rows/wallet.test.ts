import { simulate, testEntity } from 'holdfast-server/testing'
import { expect, it } from 'vitest'
import { Lines, Wallet } from './wallet.js'

const salary = { id: 'p1', cents: 500 }
const coffee = { id: 'p2', cents: -300 }

it('counts a payment once, until its id has expired', () => {
  const wallet = testEntity(Wallet)
  expect(wallet.call.pay([salary, salary])).toBe(500)
  expect(wallet.call.pay([salary, coffee])).toBe(200)
  wallet.advance('30d')
  expect(wallet.call.pay([salary])).toBe(700)
})

it('keeps nothing of a batch that is rejected', () => {
  const wallet = testEntity(Wallet)
  expect(() => wallet.call.pay([salary, { id: 'p3', cents: -900 }])).toThrow('NO_FUNDS')
  expect(wallet.rows(Lines)).toEqual([])
  expect(wallet.call.pay([salary])).toBe(500)
})

it('has each payment in the statement once, although its host crashes', async () => {
  const cluster = simulate({ seed: 1, nodes: 1 })
  await cluster.run(async () => {
    const host = await cluster.host({ name: 'bank', entities: [Wallet] })
    const app = await cluster.app({ name: 'bank' })
    await app.entity(Wallet, 'ann').pay([salary])
    const paid = app.entity(Wallet, 'ann').pay([salary, coffee])
    await host.restart()
    expect(await paid).toBe(200)
    const { rows } = await app.index(Wallet, Lines).scanPage({ prefix: ['ann'], reverse: true })
    expect(rows).toMatchObject([
      { seq: 2, cents: -300 },
      { seq: 1, cents: 500 },
    ])
  })
  await cluster.verify()
})
