import { expect, it } from 'vitest'
import { entity } from '../../../../src/app/index.js'
import { argumentsMaxOf } from '../../../../src/app/model/entity/schema.js'
import { errorOf, scenario } from './fixtures.js'

const Till = entity(
  'till',
  { shards: 1, initialState: () => ({}), events: {} },
  {
    commands: { pay: (_, amount: number) => amount, payDefault: (_, amount = 1, terms = {}) => [amount, terms] },
    views: { total: () => 0, mine: { perCaller: (_, limit = 10) => limit } },
  },
)

const REFUSED = /^INVALID_ARGUMENT.*withOptions/
const ACCEPTED = /^no error$/

it.each([
  ['options after default parameters are refused', 'payDefault', [5, {}, { idempotencyKey: 'a' }], REFUSED],
  ['options of a view are refused', 'query', ['total', { consistency: 'stale' }], REFUSED],
  ['options of a per-caller view are refused', 'query', ['mine', 5, { timeout: '1s' }], REFUSED],
  ['a default parameter may look like options', 'payDefault', [5, { timeout: '1s' }], ACCEPTED],
  ['a removed parameter may have a field named like an option', 'pay', [5, { timeout: 1, tip: 2 }], ACCEPTED],
  ['a view ignores a removed parameter', 'query', ['total', {}], ACCEPTED],
])('%s', (_, method, args, outcome) =>
  scenario({ modules: [Till] }, async ({ app }) => {
    const till = app.entity('till', 'a')
    expect(await errorOf(till[method]!(...args))).toMatch(outcome)
  }),
)

const UNKNOWN = Number.POSITIVE_INFINITY

it.each([
  ['() => f(1, 2)', 0],
  ['ctx => f(1, 2)', 0],
  ['pay(ctx, a, b,\n) {}', 2],
  ['function pay(ctx, { a, ...others }, [b, c] = f(1, 2)) {}', 2],
  ["(ctx, a = \")\", b = '\\'),', c = (d, e) => d) => {}", 3],
  ["(ctx, /* ) */ a, // it's b)\n b) => {}", 2],
  ['(ctx, a = 1, ...others) => {}', UNKNOWN],
  ['(ctx, a = /[)]/, b) => {}', UNKNOWN],
  ['(ctx, a = `)`, b) => {}', UNKNOWN],
  ['[name()](ctx, a) {}', UNKNOWN],
  ['function (ctx) { return arguments[1] }', UNKNOWN],
  ['function () { [native code] }', UNKNOWN],
])('the handler %j can see %d arguments', (source, count) => {
  const handler = Object.assign(() => {}, { toString: () => source })
  expect(argumentsMaxOf(handler)).toBe(count)
})
