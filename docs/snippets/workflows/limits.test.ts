import { simulate } from 'holdfast-server/testing'
import { expect, it, vi } from 'vitest'
import * as assistant from './limits.js'
import { answer, model, revise } from './limits.js'

it("answers a small tenant at once, despite another's backlog", async () => {
  const cluster = simulate({ seed: 1, nodes: 1 })
  vi.spyOn(model, 'complete').mockImplementation((prompt) => cluster.clock.sleep('1s').then(() => prompt))
  await cluster.run(async () => {
    const app = await cluster.host({ name: 'assistant', modules: [assistant] })
    for (let count = 0; count < 20; count++) await app.start(answer, 'backlog', { fairnessKey: 'acme' })

    const run = await app.start(answer, 'hello', { fairnessKey: 'ann', priority: 1 })
    expect(await run.result({ timeout: '1500ms' })).toBe('hello')
  })
})

it('revises a document one run at a time', async () => {
  const cluster = simulate({ seed: 1, nodes: 1 })
  vi.spyOn(model, 'complete').mockImplementation((prompt) => cluster.clock.sleep('1s').then(() => prompt))
  await cluster.run(async () => {
    const app = await cluster.host({ name: 'assistant', modules: [assistant] })
    await app.start(revise, 'plan')
    const second = await app.start(revise, 'plan')
    expect((await second.describe()).waitingFor).toBe('per-document/plan')
    expect(await second.result()).toBe('summarize plan')
  })
})
