import { expect, it, vi } from 'vitest'
import { workflow } from '../../../../src/app/index.js'
import { withHost } from './fixtures.js'

// While the first step is open, the outer `text` is not initialized. The inspector refuses to read it.
it("a step's body may declare a variable with the name that its result gets", async () => {
  const save = vi.fn()
  const chat = workflow('chat', { shards: 1 }, async (ctx) => {
    const text = await ctx.step('reply', () => {
      let text = ''
      text += 'hi'
      return text
    })
    await ctx.step('save', () => save(text))
  })
  await withHost([chat], ({ app }) => app.invoke(chat))
  expect(save.mock.calls).toEqual([['hi']])
})
