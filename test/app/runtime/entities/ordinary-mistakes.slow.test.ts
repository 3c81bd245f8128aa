/** Mistakes of somebody who has not read the reference. Each must give the right result, or an error. */

import { describe, expect, it, onTestFinished } from 'vitest'
import { toErrorResponse } from '../../../../src/app/http/errors.js'
import { type ConsumerOptions, consumer, entity, RejectedError } from '../../../../src/app/index.js'
import { setMaskedTexts } from '../../../../src/app/model/entity/calls/masking.js'
import { incompatibilities } from '../../../../src/platform/deploy/compatibility.js'
import { manifestOf } from '../../../../src/platform/deploy/manifest.js'
import { testEntity } from '../../../../src/testing/index.js'
import { CliHarness } from '../../../cli/harness.js'
import { errorOf, type Fixture, List, listEntity, scenario, take, upTo } from './fixtures.js'

function cartOf<State extends object>(
  initialState: (id: string) => State,
  { reducer = (_: State): unknown => null, version = 1, migrations = {} } = {},
) {
  const model = { shards: 1, version, migrations, initialState: initialState as (id: string) => object }
  return entity(
    'cart',
    { ...model, events: { changed: (state) => void reducer(state as State) } },
    { commands: { change: (ctx) => ctx.emit('changed') } },
  )
}

describe('a change of the state', () => {
  const Before = cartOf(() => ({ total: 0, coupon: null, address: { zip: 0 } }))
  const withFields = (fields: object, options = {}) =>
    cartOf(() => ({ total: 0, coupon: null, address: { zip: 0 }, ...fields }), options)
  const migratedWith = (fields: object) => ({ version: 2, migrations: { 1: (old: object) => ({ ...old, ...fields }) } })

  const CHANGES = [
    ['another type of a field', withFields({ total: '0.00' }), /field total \(string instead of number\)/],
    ['another type of a nested field', withFields({ address: { zip: '' } }), /field address.zip \(string/],
    ['another type without a migration', withFields({ total: 0n }, { version: 2 }), /bigint.*migrations: \{ 1/],
    ['another type with a migration', withFields({ total: 0n }, migratedWith({ total: 0n })), /^no error$/],
    ['a default for a field that was null', withFields({ coupon: '' }), /^no error$/],
    ['a removed field, which a rollback would miss', withFields({ total: undefined }), /total.*set version: 2/],
    ['a removed field under a higher version', withFields({ total: undefined }, { version: 2 }), /^no error$/],
  ] as const

  it.each([
    ...CHANGES,
    ['a migration that forgets a field', withFields({ tax: 0, tip: 0 }, migratedWith({ tax: 0 })), /cart\/a.* tip;/],
    [
      'one that forgets a nested field',
      withFields({ address: { zip: 0, city: '' } }, migratedWith({})),
      /address.city/,
    ],
    ['one that leaves a field undefined', withFields({ tip: 0 }, migratedWith({ tip: undefined })), /tip is undefined/],
    ['one that sets a field to null', withFields({ tip: 0 }, migratedWith({ tip: null })), /^no error$/],
  ] as const)('is judged by a host: %s', (_, After, outcome) =>
    scenario({ modules: [Before] }, async ({ app, hosts: [host] }) => {
      await app.entity(Before, 'a').change()
      const error = await errorOf(host!.restart({ modules: [After] }))
      if (error !== 'no error') await host!.restart({ modules: [Before] })
      expect(error).toMatch(outcome)
    }),
  )

  it.each(CHANGES)('is judged by a deploy: %s', (_, After, outcome) => {
    const settings = { minHosts: 0, maxHosts: 1, idleTimeoutMs: 1_000, memoryMb: 128 }
    const baseline = { registered: new Map(), active: manifestOf([Before], settings), schemaVersions: [], runners: [] }
    const problems = incompatibilities(manifestOf([After], settings), baseline, { raiseVersion: true })
    expect(problems.join() || 'no error').toMatch(outcome)
  })

  it('may add a field to only the initial variant of a union', () => {
    type State = { phase: { kind: string; note?: string } }
    const reducer = (state: State) => Object.assign(state, { phase: { kind: 'paid' } })
    const First = cartOf<State>(() => ({ phase: { kind: 'draft' } }), { reducer })
    const initialState = () => ({ phase: { kind: 'draft', note: '' } })
    const migrations = { 1: (old: State) => (old.phase.kind === 'draft' ? initialState() : old) }
    const Second = cartOf(initialState, { version: 2, migrations })
    return scenario({ modules: [First] }, async ({ app, hosts: [host] }) => {
      await app.entity(First, 'a').change()
      expect(await errorOf(host!.restart({ modules: [Second] }))).toBe('no error')
    })
  })

  it('is reported as unchecked if initialState accepts only some ids', () =>
    scenario({ modules: [cartOf((id) => ({ user: id.split(':')[1]!.trim() }))] }, async ({ hosts: [host] }) => {
      expect(host!.logs.join()).toContain('changes to the fields of cart are not checked')
    }))
})

it.each([undefined, 'EUR', { timeout: '1s' }])(
  'a command accepts %j for a parameter that a deploy has removed',
  (surplus) => {
    const Till = entity(
      'till',
      { initialState: () => ({}), events: {} },
      { commands: { pay: (_, amount: number) => amount } },
    )
    expect(Reflect.apply(testEntity(Till).call.pay, null, [5, surplus])).toBe(5)
  },
)

describe('a secret in a rejection is masked', () => {
  const details = { message: 'bad key sk_live_1', tried: new Set(['sk_live_1']), status: 401 }
  const masked = { message: 'NO: bad key [secret]', details: { message: 'bad key [secret]', status: 401 } }
  function setSecret(): void {
    setMaskedTexts(['sk_live_1'])
    onTestFinished(() => setMaskedTexts([]))
  }

  it('for the caller of a command', () => {
    setSecret()
    return scenario({}, async ({ app }) => {
      const error = await app
        .entity(List, 'a')
        .reject(details)
        .catch((error) => error)
      expect(error).toMatchObject(masked)
      expect(error.details.tried).toEqual(new Set(['[secret]']))
    })
  })

  it('without emptying details that cannot be stored', () => {
    setSecret()
    function pay(): void {
      throw new RejectedError('NO', { loginAt: new URL('https://example.com') })
    }
    const Till = entity('till', { initialState: () => ({}), events: {} }, { commands: { pay } })
    expect(() => testEntity(Till).call.pay()).toThrow("can't be stored")
  })

  it("for the visitor of an app's own route", () => {
    setSecret()
    expect(toErrorResponse(new RejectedError('NO', details)).body).toMatchObject(masked)
  })
})

it('a rebuild refuses to replace the random ids that a reducer has made', () => {
  const Cart = cartOf(() => ({ ids: [] as string[] }), { reducer: ({ ids }) => ids.push(crypto.randomUUID()) })
  return scenario({ modules: [Cart] }, async ({ app }) => {
    await app.entity(Cart, 'a').change()
    expect(await errorOf(app.rebuildEntity(Cart, 'a'))).toMatch(/^FAILED_PRECONDITION.*different states/)
  })
})

describe('once events have expired', () => {
  const Brief = listEntity({ shards: 1, retention: '5s' })
  const counts = consumer('counts', { source: Brief, partitions: 1 }, async (batch, ctx) => {
    for (const { id } of batch) ctx.put([id], ((await ctx.get<number>([id])) ?? 0) + 1)
  })

  const afterExpiry = (body: (fixture: Fixture) => Promise<void>) =>
    scenario({ modules: [Brief], limits: { timerIndexPeriodMs: 1_000 } }, async (fixture) => {
      for (const item of upTo(3)) await fixture.app.entity(Brief, 'a').add(item)
      await fixture.cluster.clock.sleep('15s')
      await fixture.app.entity(Brief, 'a').add(4)
      await body(fixture)
    })

  it.each<[string, (fixture: Fixture) => Promise<unknown>]>([
    ['a watch from the start', ({ app }) => take(1, app.entity(Brief, 'a').watchEvents({ from: 0 }))],
    ['stateAt', ({ app }) => app.entity(Brief, 'a').stateAt(1)],
    ['a rebuild', ({ app }) => app.rebuildEntity(Brief, 'a')],
  ])('%s fails', (_, read) =>
    afterExpiry(async (fixture) => {
      expect(await errorOf(read(fixture))).toMatch(/^COMPACTED/)
    }),
  )

  it('the rows of a new consumer are refused until the gap is acknowledged', () =>
    afterExpiry(async ({ app, cluster, hosts: [host] }) => {
      await host!.restart({ modules: [Brief, counts] })
      await cluster.clock.sleep('3s')
      const handle = app.consumer(counts)
      expect(await errorOf(take(1, handle.rows()))).toMatch(/^FAILED_PRECONDITION.*missed 3 commits/)
      await Promise.all([handle.acknowledgeMissed(), cluster.clock.sleep('1s')])
      expect(await take(1, handle.rows())).toMatchObject([{ value: 1 }])
    }))

  it('the command line says that the history is incomplete', async () => {
    // Loading a command takes real time, so it must not happen in the simulation.
    await new CliHarness().run(['entity', '--help'])
    await afterExpiry(async ({ cluster }) => {
      const { err } = await new CliHarness(async () => cluster.client()).run(['entity', 'history', 'list/a'])
      expect(err).toContain('the commits before 3 have expired or were erased')
    })
  })
})

describe('a consumer that keeps one total for all entities', () => {
  function totalOver(
    {
      checkReplay,
      key = 'total',
      ...options
    }: Pick<ConsumerOptions<unknown>, 'partitions'> & { checkReplay?: boolean; key?: string },
    check: (fixture: Fixture) => Promise<void>,
  ) {
    const total = consumer('total', { source: List, maxAttempts: 1, ...options }, async (batch, ctx) => {
      ctx.put([key], ((await ctx.get<number>([key])) ?? 0) + batch.length)
    })
    return scenario({ hosts: 0 }, async (fixture) => {
      await fixture.cluster.host({ name: 'test', modules: [List, total], checkReplay })
      await Promise.all(upTo(8).map((number) => fixture.app.entity(List, `list-${number}`).add(1)))
      await fixture.cluster.clock.sleep('3s')
      await check(fixture)
    })
  }

  it.each([
    { checkReplay: true, key: 'total' },
    { checkReplay: false, key: 'total' },
    {
      checkReplay: false,
      key: upTo(8)
        .map((number) => `list-${number}`)
        .join(),
    },
  ])('fails if it has not chosen its partitions, each of which would count a part: %j', (options) =>
    totalOver(options, async ({ app }) => {
      const { deadLetters } = await app.consumer('total').status()
      expect(deadLetters[0]?.error).toContain('set partitions: 4')
    }),
  )

  it.each([1, 4])('has a row in each of the %i partitions that it has chosen', (partitions) =>
    totalOver({ partitions }, async ({ app }) => {
      const rows = await take(partitions, app.consumer('total').rows<number>())
      expect(rows.reduce((sum, { value }) => sum + value, 0)).toBe(8)
    }),
  )
})

it('an index refuses a bound that leaves out the prefix', () => {
  const Ticket = entity(
    'ticket',
    {
      shards: 1,
      initialState: () => ({ tenant: 'acme', day: '2027-03-01' }),
      events: {},
      indexes: { due: { on: ['tenant', 'day'] } },
    },
    { createdBy: 'any', commands: { open() {} } },
  )
  return scenario({ modules: [Ticket] }, async ({ app }) => {
    await app.entity(Ticket, 'a').open()
    const due = app.index(Ticket, 'due')
    const query = { prefix: ['acme'], end: ['2027-04-01'] } as const
    for (const read of [() => due.scanPage(query), () => due.count(query)])
      expect(await errorOf(read())).toMatch(/^INVALID_ARGUMENT.*begin with the prefix/)
  })
})
