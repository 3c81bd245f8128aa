import { expect, it } from 'vitest'
import { z } from 'zod'
import { workflow } from '../../../../src/app/index.js'
import { withHost } from './fixtures.js'

const cart = workflow('cart', { shards: 1, signals: { add: z.string() } }, async (ctx, label: string) => [
  label,
  await ctx.waitForSignal('add'),
  await ctx.waitForSignal('add'),
])

it('starts with a signal reach one run, and a new one once that has ended', () =>
  withHost([cart], async ({ app }) => {
    const add = (data: string) =>
      app.start(cart, `for ${data}`, { id: 'ann', reuseId: 'ifEnded', withSignal: { name: 'add', data } })
    const [first] = await Promise.all([add('pen'), add('ink')])
    expect(await first.result()).toEqual(['for pen', 'pen', 'ink'])
    const [second] = await Promise.all([add('cup'), add('tea')])
    expect(await second.result()).toEqual(['for cup', 'cup', 'tea'])
  }))

it('a start with an invalid signal starts nothing', () =>
  withHost([cart], async ({ app }) => {
    // @ts-expect-error The data must be a string.
    await expect(app.start(cart, '', { id: 'ann', withSignal: { name: 'add', data: 1 } })).rejects.toThrow(
      'the signal add',
    )
    await expect(app.getRun(cart, 'ann').describe()).rejects.toThrow('NOT_FOUND')
  }))

it('a workflow signals its own child, in order', () => {
  const shopper = workflow('shopper', async (ctx) => {
    const items = ctx.child(cart, 'own', { id: 'ann' })
    await Promise.all(['pen', 'ink'].map((item) => ctx.send(cart, 'ann').signal('add', item)))
    return items
  })
  return withHost([shopper, cart], async ({ app }) => expect(await app.invoke(shopper)).toEqual(['own', 'pen', 'ink']))
})

it('a workflow starts and cancels another run, and learns that a signal is too late', () => {
  const shopper = workflow('shopper', async (ctx) => {
    const other = ctx.send(cart, 'ann')
    await other.start('other')
    await other.cancel()
    return other.signal('add', 'pen').catch((error) => error.code)
  })
  return withHost([shopper, cart], async ({ app }) => expect(await app.invoke(shopper)).toBe('FINISHED'))
})
