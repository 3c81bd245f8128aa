import { expect, it } from 'vitest'
import { fn, type Limit, limit, type TaskOptions, workflow } from '../../../../src/app/index.js'
import { expensive } from '../../../support/cases.js'
import { scenario } from '../entities/fixtures.js'

const provider = limit('provider', { rate: { count: 5, per: '1s' } })
const other = limit('other', { concurrency: 9 })
const WARNING = expect.stringMatching(
  /^warn: export keeps its permit of the limit provider .* can hold up lookup; add limit\('export-slots', { concurrency: 2 }\)/,
)
const LOOKUPS = {
  fn: (limit: Limit) => fn('lookup', { limit }, () => {}),
  workflow: (limit: Limit) => workflow('lookup', { limit }, async () => {}),
  'inline step': (limit: Limit) => workflow('lookup', (ctx) => ctx.step('lookup', { limit }, () => {})),
}

async function warningsOf(options: TaskOptions, lookup: object): Promise<string[]> {
  let lines: string[] = []
  await scenario({ modules: [fn('export', options, () => {}), lookup] }, async ({ app, hosts }) => {
    await app.invoke('lookup')
    await app.invoke('lookup')
    lines = hosts[0]!.logs.filter((line) => line.startsWith('warn'))
  })
  return lines
}

expensive(it).each(['inline step', 'fn', 'workflow'] as const)(
  'a host warns once if a task with concurrencyPerHost shares a limit with a %s',
  async (form) => {
    expect(await warningsOf({ limit: provider, concurrencyPerHost: 2 }, LOOKUPS[form](provider))).toEqual([WARNING])
  },
)

expensive(it).each<[string, TaskOptions, Limit]>([
  [
    'it has the limit that the warning advises',
    { limit: [provider, limit('export-slots', { concurrency: 2 })], concurrencyPerHost: 2 },
    provider,
  ],
  ['nothing else has its limit', { limit: provider, concurrencyPerHost: 2 }, other],
  ['it has no concurrencyPerHost', { limit: provider }, provider],
])('a host does not warn of a task if %s', async (_, options, limitOfLookup) => {
  expect(await warningsOf(options, LOOKUPS.fn(limitOfLookup))).toEqual([])
})
