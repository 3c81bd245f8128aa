// Programs that put a recursive type in every place where the public API takes a user's type.

/** Each sample declares the type `Value`. Those with a `schema` of their own also infer it from that schema. */
export const SAMPLES = {
  'a hand-written Json': 'type Value = string | number | boolean | null | Value[] | { [key: string]: Value }',
  'a read-only Json': 'type Value = string | null | readonly Value[] | { readonly [key: string]: Value | undefined }',
  'a Json of interfaces': `type Value = string | List | Fields
    interface List extends Array<Value> {}
    interface Fields { [key: string]: Value }`,
  'a tree with maps and sets':
    'interface Value { at: Date; children: Value[]; named: Map<string, Value>; seen: Set<Value> }',
  'tuples that hold arrays and objects': "type Value = number | ['sum', Value[]] | ['not', { of: Value }]",
  "Zod's json()": `const schema = z.json()
    type Value = z.infer<typeof schema>`,
  "Valibot's lazy()": `import * as v from 'valibot'
    type Value = string | Value[] | { [key: string]: Value }
    const schema: v.GenericSchema<Value> = v.lazy(() => v.union([v.string(), v.array(schema), v.record(v.string(), schema)]))`,
  "the AI SDK's UIMessage": "import type { UIMessage as Value } from 'ai'",
  "the AI SDK's ModelMessage": "import type { ModelMessage as Value } from 'ai'",
  "Protobuf's JsonValue": "import type { JsonValue as Value } from '@bufbuild/protobuf'",
}

/** Returns an app and its page, which pass the sample's `Value` through each part of the API. */
export function programWith(sample: string): string {
  const schema = sample.includes('const schema') ? '' : 'declare const schema: z.ZodType<Value, Value>'
  return `
import type { Holdfast } from 'holdfast'
import { type App, consumer, defineApp, entity, expose, exposeList, fn, graph, type Immutable, task, workflow } from 'holdfast/app'
import { connect, preloadView } from 'holdfast/browser'
import { useView } from 'holdfast/react'
import { table } from 'holdfast/tables'
import { testEntity } from 'holdfast-server/testing'
import { z } from 'zod'
${sample}
${schema}
declare const value: Value
declare function read(value: Immutable<Value> | undefined): void

const echo = task('echo', (_, input: Value) => input)
const call = fn('call', { input: schema, output: schema }, (_, input) => input)
const plan = graph('plan', { signals: { next: schema } }, (w, input: Value) => w.run(echo, input))
const flow = workflow(
  'flow',
  { input: schema, signals: { next: schema }, updates: { swap: { input: schema, output: schema } }, published: { last: schema } },
  async (ctx, input): Promise<Value> => {
    ctx.publish('last', await ctx.run(echo, input))
    read(await ctx.step('step', () => input))
    read(await ctx.waitForSignal('next'))
    await ctx.send(plan, 'a').start(input)
    return input
  },
)

const Doc = entity(
  'doc',
  {
    initialState: () => ({ title: '', value, list: [value], pair: ['', value] as [string, Value] }),
    events: { added: (state, item: Value) => void state.list.push(item) },
    indexes: { byTitle: { on: ['title'], include: ['value', 'list'] } },
  },
  {
    createdBy: 'any',
    schemas: { add: [schema] },
    commands: {
      add(ctx, item: Value) {
        ctx.emit('added', item)
        ctx.emit('added', ctx.state.value)
        ctx.emit('added', ctx.state.pair[1])
        ctx.send(flow, 'a').start(ctx.state.value)
        ctx.send(flow, 'a').signal('next', item)
        return ctx.state.list
      },
    },
    views: { all: (state) => state, first: { perCaller: ({ state }) => state.list[0] }, same: (_, item: Value) => item },
    live: {
      input: schema,
      initialState: (state) => ({ title: state.title, value }),
      tick: (ctx) => read(ctx.inputs.get('ann')),
      views: { now: (state) => state.value },
    },
  },
)
entity('sender', { initialState: () => ({ value }), events: {} }, {
  commands: { forward: (ctx) => ctx.send(Doc, 'a').add(ctx.state.value) },
})
workflow('caller', async (ctx, input: Value) => read((await ctx.call(Doc, 'a').add(input))[0]))
graph('planner', (w, input: Value) => w.call(Doc, 'a').add(w.run(echo, input)))
consumer('audit', { source: Doc }, () => {})
read(testEntity(Doc).call.add(value)[0])

export async function onServer(app: App, db: Holdfast) {
  read((await app.entity(Doc, 'a').add(value))[0])
  read((await app.entity(Doc, 'a').query('all')).value)
  for await (const each of app.entity(Doc, 'a').watch('first')) read(each.value)
  for await (const row of app.index(Doc, 'byTitle').scan()) read(row.value)
  const run = await app.start(flow, value)
  await run.signal('next', value)
  read(await run.update('swap', value))
  read(await run.query('last'))
  read(await run.result())
  read(await db.get<Value>('key'))
  const rows = table<{ id: string; value: Value }>()('rows', { key: ['id'] }).in(db)
  await rows.put({ id: 'a', value })
  read((await rows.get(['a']))?.value)
}

const config = defineApp({
  expose: [
    expose(Doc, { commands: ['add'], views: ['all', 'first'], live: { views: ['now'], input: true }, authorize: 'everybody' }),
    exposeList(Doc, 'byTitle', { schemas: [z.string()], prefix: (_, title) => [title], authorize: 'everybody' }),
    expose(flow, { operations: ['start', 'result'], signals: ['next'], updates: ['swap'], published: ['last'], authorize: 'everybody' }),
    expose(call, { authorize: 'everybody' }),
  ],
})

export async function inBrowser() {
  const client = connect<typeof config>()
  const doc = client.entity('doc', 'a')
  const state = await doc.query('all')
  await doc.add(state.value)
  doc.watch('first', read)
  doc.live.watch('now', read)
  doc.live.setInput(state.value)
  read((await client.lists('doc').query('byTitle', 'a')).rows[0]?.value)
  const run = await client.start('flow', value)
  await run.signal('next', value)
  read(await run.update('swap', value))
  read(await run.result())
  read(await (await client.start('call', value)).result())
  const preloaded = await preloadView(doc, 'all', { url: '/' })
  read(useView(doc, 'all', { preloaded }).value?.value)
}
`
}
