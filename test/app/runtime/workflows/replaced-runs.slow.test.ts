import { describe, expect, it } from 'vitest'
import { workflow } from '../../../../src/app/index.js'
import { errorOf } from '../entities/fixtures.js'
import { untilEnded, withHost } from './fixtures.js'

const REUSE = { id: 'a', reuseId: 'ifEnded' } as const

describe('a run that replaces another', () => {
  const draft = workflow('draft', { shards: 1 }, async (ctx, text: string) => {
    ctx.publish('text', '')
    await ctx.sleep('write', '1s')
    ctx.publish('text', text)
  })

  it('is not shown to a slow watcher of the earlier one', () =>
    withHost([draft], async ({ app }) => {
      const first = await app.start(draft, 'public', REUSE)
      const watch = first.watch('text')[Symbol.asyncIterator]()
      await watch.next()
      await first.result()
      await app.invoke(draft, 'secret', REUSE)
      expect(await errorOf(watch.next())).toMatch(/^FINISHED.*replaced/)
    }))

  it('keeps the owner of the id', () =>
    withHost([draft], async ({ app }) => {
      await app.invoke(draft, 'first', { id: 'a', owner: 'ann' })
      expect(await errorOf(app.start(draft, 'second', REUSE))).toMatch(/pass that owner/)
      expect(await errorOf(app.start(draft, 'third', { ...REUSE, owner: null }))).toMatch(/has an owner/)
      await app.invoke(draft, 'third', { ...REUSE, owner: 'ann' })
    }))

  it("cannot be the child of somebody else's run", () => {
    const editor = workflow('editor', { shards: 1 }, (ctx) => ctx.child(draft, 'second', REUSE))
    return withHost([draft, editor], async ({ app }) => {
      await app.invoke(draft, 'first', { id: 'a', owner: 'ann' })
      expect(await errorOf(app.invoke(editor, undefined, { owner: 'bob' }))).toMatch(/somebody else/)
      expect(await errorOf(app.invoke(editor, undefined))).toMatch(/pass that owner/)
      await app.invoke(editor, undefined, { owner: 'ann' })
    })
  })

  it('leaves a child that has outlived the earlier one its large input', () => {
    const archive = workflow('archive', { shards: 1 }, (ctx, text: string) =>
      ctx.waitForSignal('go').then(() => text.length),
    )
    const upload = workflow('upload', { shards: 1 }, async (ctx, id: string) => {
      void ctx.child(archive, 'x'.repeat(600_000), { id })
    })
    return withHost([upload, archive], async ({ app, cluster }) => {
      await untilEnded(await app.start(upload, 'first', REUSE))
      const refusal = await errorOf(app.start(upload, 'second', REUSE))
      await cluster.clock.sleep('3m')
      const child = app.getRun(archive, 'first')
      await child.signal('go')
      expect(await child.result()).toBe(600_000)
      expect(refusal).toMatch(/^INVALID_STATE.*child/)
      await cluster.clock.sleep('1s')
      await app.invoke(upload, 'second', REUSE)
    })
  })
})
