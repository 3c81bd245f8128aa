// A generated app of any size, and a page that uses all of it.

const definitions = (n: number) => `
const Entity${n} = entity(
  'entity${n}',
  {
    initialState: () => ({ count${n}: 0 }),
    events: { added: (state, by: number) => (state.count${n} += by) },
    indexes: { byCount: { on: ['count${n}'] } },
  },
  {
    createdBy: 'any',
    commands: { add${n}: (ctx, by: number) => ctx.emit('added', by), reset${n}: (ctx) => ctx.state.count${n} },
    views: { count${n}: (state) => state.count${n} },
    schemas: { add${n}: [number] },
  },
)
const workflow${n} = workflow('workflow${n}', { input: number, signals: { go${n}: number } }, async (_, input) => input)
`

const exposures = (n: number) => `
  expose(Entity${n}, { commands: ['add${n}', 'reset${n}'], views: ['count${n}'], authorize: 'everybody' }),
  exposeList(Entity${n}, 'byCount', { prefix: [], authorize: 'everybody' }),
  expose(workflow${n}, { operations: ['start', 'result'], signals: ['go${n}'], authorize: 'everybody' }),`

const calls = (n: number) => `
export async function use${n}(): Promise<number> {
  await client.entity('entity${n}', 'a').add${n}(1)
  await client.lists('entity${n}').query('byCount')
  await client.getRun('workflow${n}', 'a').signal('go${n}', 1)
  await (await client.start('workflow${n}', 1)).result()
  return client.entity('entity${n}', 'a').query('count${n}')
}`

/** Returns the files of an app that has `size` entity types, and as many lists and workflows. */
export function largeApp(size: number): Record<'app.ts' | 'page.ts', string> {
  const repeat = (part: (n: number) => string) => Array.from({ length: size }, (_, n) => part(n)).join('')
  return {
    'app.ts': `import { defineApp, entity, expose, exposeList, type Schema, workflow } from 'holdfast/app'
declare const number: Schema<number>
${repeat(definitions)}
export default defineApp({ expose: [${repeat(exposures)}] })`,
    'page.ts': `import { connect } from 'holdfast/browser'
import type config from './app.js'
const client = connect<typeof config>()
${repeat(calls)}`,
  }
}
