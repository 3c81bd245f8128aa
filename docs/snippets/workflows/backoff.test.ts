import { simulate } from 'holdfast-server/testing'
import { expect, it, vi } from 'vitest'
import { provider, translate } from './backoff.js'

it('only five of 100 queued jobs reach a provider that answers 429, and all finish', async () => {
  const cluster = simulate({ seed: 1, nodes: 1 })
  await cluster.run(async () => {
    const app = await cluster.host({ name: 'shop', modules: [translate] })
    const busyUntil = cluster.clock.nowMs() + 10_000
    let refusals = 0
    vi.spyOn(provider, 'translate').mockImplementation(async (text) => {
      await cluster.clock.sleep('200ms')
      if (cluster.clock.nowMs() >= busyUntil) return new Response(text)
      refusals++
      return new Response(null, { status: 429, headers: { 'retry-after': '10' } })
    })
    const texts = Array.from({ length: 100 }, (_, at) => `text ${at}`)
    expect(await Promise.all(texts.map((text) => app.invoke(translate, text, { timeout: '50s' })))).toEqual(texts)
    expect(refusals).toBe(5)
  })
})
