import { simulate } from 'holdfast-server/testing'
import { expect, it } from 'vitest'
import * as tickets from './tickets.js'

it('sends one reminder, although its host restarts', async () => {
  const cluster = simulate({ seed: 1, nodes: 3 })
  await cluster.run(async () => {
    const host = await cluster.host({ name: 'office', modules: [tickets] })
    const app = await cluster.app({ name: 'office' })
    const run = await app.start(tickets.review, 'the budget')
    await cluster.clock.sleep('5s')
    await host.restart()
    await run.signal('verdict', true)
    expect(await run.result()).toBe(true)
    expect(tickets.mail.sent).toEqual(['Please review the budget'])
  })
  await cluster.verify()
})

it('frees the seat if the card is declined', async () => {
  const cluster = simulate({ seed: 1, nodes: 1 })
  await cluster.run(async () => {
    const app = await cluster.host({ name: 'shop', modules: [tickets] })
    await expect(app.invoke(tickets.ticket, 99_000)).rejects.toThrow('card declined')
    expect(await app.entity(tickets.Seats, 'tonight').query('count')).toBe(0)
    expect(tickets.mail.sent).not.toContain('You paid 99000')
  })
})

it('adds up repeated signals', async () => {
  const cluster = simulate({ seed: 1, nodes: 1 })
  await cluster.run(async () => {
    const app = await cluster.host({ name: 'shop', modules: [tickets] })
    const run = await app.start(tickets.tally, 1)
    for (const amount of [2, 2, 0]) await run.signal('amount', amount)
    expect(await run.result()).toBe(5)
  })
})

it('keeps only the seats that are paid for', async () => {
  const cluster = simulate({ seed: 1, nodes: 1 })
  await cluster.run(async () => {
    await cluster.db.put('free seats', 5)
    const app = await cluster.host({ name: 'shop', modules: [tickets] })
    await app.invoke(tickets.reserve, 2)
    await expect(app.invoke(tickets.reserve, 3)).rejects.toThrow('card declined')
    await expect(app.invoke(tickets.reserve, 4)).rejects.toThrow('sold out')
    expect(await cluster.db.get('free seats')).toBe(3)
  })
})
