import { expect, it } from 'vitest'
import { entity } from '../../../../src/app/index.js'
import { errorOf, type Fixture, scenario, setAppFormat } from './fixtures.js'

type State = Record<string, unknown>
type Migration = (old: State) => State

const initialState = (): State => ({
  email: '',
  cents: 0,
  nickname: null,
  note: undefined,
  address: { city: '' },
  items: [],
})
const ANN = { ...initialState(), email: 'ann@example.com', cents: 5, address: { city: 'Oslo' } }

function profile(...migrations: Migration[]) {
  return entity(
    'profile',
    {
      shards: 1,
      version: migrations.length + 1,
      migrations: Object.fromEntries(migrations.map((migration, at) => [at + 1, migration])),
      initialState,
      events: { set: (state, fields: State) => void Object.assign(state, fields) },
    },
    { commands: { set: (ctx, fields: State) => ctx.emit('set', fields) }, views: { all: (state) => state } },
  )
}
const Profile = profile()

async function deploy({ cluster }: Fixture, ...migrations: Migration[]) {
  return cluster.host({ name: 'test', modules: [profile(...migrations)] })
}

/** Starts with the profile `ann`, and without a host. */
function withAnn(stored: State, body: (fixture: Fixture) => Promise<void>, format = 10) {
  return scenario({ modules: [Profile] }, async (fixture) => {
    await setAppFormat(fixture.cluster, 9)
    await fixture.app.entity(Profile, 'ann').set({ ...ANN, ...stored })
    await setAppFormat(fixture.cluster, format)
    await fixture.hosts[0]!.close()
    await body(fixture)
  })
}

const misspelled: Migration = (old) => ({ ...old, email: old.mial })

it.each<[string, Migration]>([
  ['state.email is undefined', misspelled],
  ['state.nickname is undefined', (old) => ({ ...old, nickname: old.nick })],
  ['state.address.city is undefined', (old) => ({ ...old, address: { city: old.city } })],
  ['state.email is undefined', (old) => Object.assign(old, { email: old.mial })],
  ['state.email is missing', (old) => ({ cents: old.cents })],
  ['state.address.city is missing', (old) => ({ ...old, address: { zip: '0150' } })],
  ['state.cents is NaN', (old) => ({ ...old, cents: 100 * (old.euros as number) })],
  ['state.items[0].at is an invalid date', (old) => ({ ...old, items: [{ at: new Date(old.time as number) }] })],
])('a new host is refused if after its migration %s', (problem, migration) =>
  withAnn({}, async (fixture) => {
    const error = await errorOf(deploy(fixture, migration))
    expect(error).toMatch(/^FAILED_PRECONDITION: .*profile\/ann/)
    expect(error).toContain(problem)
    await fixture.hosts[0]!.restart()
    expect(await fixture.app.entity(Profile, 'ann').query('all')).toEqual(ANN)
  }),
)

it.each<[string, State, Migration[]]>([
  ['leaves undefined a field without an initial value', {}, [(old) => ({ ...old, note: old.remark })]],
  ['keeps an undefined that was stored', { email: undefined }, [(old) => ({ ...old })]],
  ['keeps a NaN that was stored', { cents: Number.NaN }, [(old) => ({ ...old })]],
  ['keeps a field missing that was stored so', { address: {} }, [(old) => ({ ...old })]],
  ['drops a field that the initial state lacks', { fax: '1' }, [({ fax, ...rest }) => rest]],
  ['sets null', {}, [(old) => ({ ...old, email: null })]],
  ['is corrected by the next one', {}, [misspelled, (old) => ({ ...old, email: old.email ?? '' })]],
])('a migration runs if it %s', (_, stored, migrations) =>
  withAnn(stored, async (fixture) => {
    await deploy(fixture, ...migrations)
    await fixture.app.entity(Profile, 'ann').set({})
  }),
)

it('an entity that the sample has missed is suspended, and keeps its state for a corrected migration', () =>
  withAnn({}, async (fixture) => {
    const zoe = fixture.app.entity(Profile, 'zoe')
    await fixture.hosts[0]!.restart()
    await zoe.set({ email: 'zoe@example.com' })
    await fixture.hosts[0]!.close()
    const host = await deploy(fixture, (old) => (old.cents === 0 ? misspelled(old) : old))
    expect(await errorOf(zoe.set({ cents: 1 }))).toMatch(/^SUSPENDED: .*state.email is undefined/)
    await host.close()
    await deploy(fixture, (old) => old)
    expect(await zoe.query('all')).toMatchObject({ email: 'zoe@example.com', cents: 0 })
  }))

it('such a migration runs until the upgrade is finalized', () =>
  withAnn(
    {},
    async (fixture) => {
      await deploy(fixture, misspelled)
      expect(await fixture.app.entity(Profile, 'ann').query('all')).toEqual({ ...ANN, email: undefined })
    },
    9,
  ))
