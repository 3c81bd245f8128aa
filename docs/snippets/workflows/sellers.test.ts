import { simulate } from 'holdfast-server/testing'
import { expect, it } from 'vitest'
import * as sellers from './sellers.js'

it('can be repaired and restart after crashes', async () => {
  const cluster = simulate({ seed: 1, nodes: 3 })
  await cluster.run(async () => {
    const host = await cluster.host({ name: 'shop', modules: [sellers] })
    const shop = await cluster.app({ name: 'shop' })
    const run = await shop.start(sellers.verifySeller, 'van dam')
    cluster.crash('leader')
    await host.restart()

    await run.signal('verdict', { ok: true })
    await expect(run.result()).rejects.toMatchObject({ code: 'STUCK' })
    await run.override('fetch-seller', { name: 'van dam', email: 'dam@example.com' })
    expect(await run.result()).toBe('to dam@example.com: signed contract with van dam, usual terms')

    await run.restart('clause', { value: 'no fees' })
    expect(await run.result()).toMatch(/no fees$/)
  })
  await cluster.verify()
})
