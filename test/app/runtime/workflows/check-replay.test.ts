import { beforeAll, describe, expect, it } from 'vitest'
import {
  graph,
  type Journal,
  NonRetryableError,
  task,
  type WorkflowContext,
  workflow,
} from '../../../../src/app/index.js'
import { journalToJson } from '../../../../src/app/model/workflow/rows/journal-file.js'
import { checkReplay } from '../../../../src/testing/index.js'
import { withHost } from './fixtures.js'

const VALUES = [
  [undefined, null, -0, Number.NaN, Number.POSITIVE_INFINITY, 2 ** 60, 1e300, 0.1, 2n ** 62n, 5n],
  [new Date(5), new Uint8Array([0, 255]), new Map([[1n, new Set(['a'])]])],
  { $date: 'not a tag', missing: undefined, format: 'x' },
  'x'.repeat(400_000),
]

const echo = task('echo', (_, value: unknown) => value)
const bodies: string[] = []

/** Every value comes back as an argument, whose hash a replay compares. */
async function original(ctx: WorkflowContext<unknown>, input: unknown) {
  await ctx.run(echo, input)
  for (const value of VALUES) await ctx.run(echo, await ctx.step('value', () => bodies.push('value') && value))
  await ctx.run(echo, await ctx.step('fail', () => Promise.reject(new NonRetryableError('no'))).catch(String))
}

const order = workflow('order', original)
let journal: Journal

beforeAll(() =>
  withHost([order, echo], async ({ app }) => {
    const run = await app.start(order, VALUES, { id: 'o-1' })
    await run.result()
    journal = await run.journal()
  }),
)

describe.each<[string, () => Parameters<typeof checkReplay>[1]]>([
  ['a journal', () => journal],
  ['the text of its file', () => JSON.stringify(journalToJson(journal))],
  ['its parsed file', () => JSON.parse(JSON.stringify(journalToJson(journal)))],
])('checkReplay, given %s,', (_, recorded) => {
  it('accepts the same code for all types of values, and runs no step', async () => {
    bodies.length = 0
    await checkReplay(order, recorded())
    expect(bodies).toEqual([])
  })

  it('shows the difference of changed code', async () => {
    const changed = workflow('order', (ctx, input: unknown) => ctx.sleep('nap', 1).then(() => original(ctx, input)))
    await expect(checkReplay(changed, recorded())).rejects.toMatchObject({
      name: 'DivergenceError',
      message: expect.stringMatching(/^order\/o-1: .*has the task echo, but the code asks for the timer nap; guard/),
    })
  })
})

it.each<[string, () => Promise<void>, RegExp]>([
  ['another function', () => checkReplay(workflow('other', original), journal), /version 1 of order.*of other/],
  ['another version', () => checkReplay(workflow('order', { version: 2 }, original), journal), /is version 2/],
  [
    'a graph',
    () =>
      checkReplay(
        graph('order', () => {}),
        journal,
      ),
    /a workflow function/,
  ],
  ['a path instead of the content', () => checkReplay(order, 'order.json'), /output of holdfast workflow journal/],
  ['an unknown format', () => checkReplay(order, { ...journal, format: 'other' }), /the journal/],
])('checkReplay rejects %s', async (_, check, message) => {
  await expect(check()).rejects.toMatchObject({ code: 'INVALID_ARGUMENT', message: expect.stringMatching(message) })
})
