import { PassThrough } from 'node:stream'
import { describe, expect, it, vi } from 'vitest'
import { type ConflictPolicy, ConflictPrompt } from '../../cli/dev/conflict-prompt.js'
import { type Conflict, deployWithStateChanges } from '../../cli/dev/state-changes.js'
import { checkApp, entity, RejectedError, workflow } from '../../src/app/index.js'
import { setStopped } from '../../src/platform/deploy/operations.js'
import { SETTINGS } from '../sim/serverless/model.js'
import { APP, type Platform, withRunner } from '../sim/serverless/platform.js'

type State = Record<string, unknown>

interface Edit {
  readonly state?: (id: string) => State
  readonly model?: object
  readonly behavior?: object
  readonly others?: readonly object[]
}

const FIRST = { count: 0, profile: { name: '' } }
/** The state of the entity 'ann' before each edit. */
const STORED = { count: 5, profile: { name: 'Ann' } }

function userOf({ state = () => FIRST, model = {}, behavior = {} }: Edit, type = 'user') {
  const events = {
    set: (current: State, values: State) => void Object.assign(current, values),
    unset: (current: State, name: string) => void delete current[name],
  }
  return entity(
    type,
    { shards: 1, initialState: state, events, ...(model as Record<never, never>) },
    {
      commands: {
        set: (ctx, values: State) => ctx.emit('set', values),
        refuse(): void {
          throw new RejectedError('NO')
        },
        unset: (ctx, name: string) => ctx.emit('unset', name),
      },
      views: { state: (current) => current },
      ...(behavior as Record<never, never>),
    },
  )
}

function programOf(edit: Edit) {
  return { settings: SETTINGS, load: () => [userOf(edit), userOf({}, 'other'), ...(edit.others ?? [])] }
}

/** Does what `holdfast dev` does, on a simulated cluster. */
async function openSession(platform: Platform) {
  const app = await platform.addCaller()
  const logs: string[] = []
  const deleteEntities = async (type: string, ids: AsyncIterable<string>) => {
    for await (const id of ids) await app.deleteEntity(type, id)
  }
  const save = (edit: Edit, policy: ConflictPolicy = 'ask') => {
    const log = (line: string) => void logs.push(line)
    const resolve = new ConflictPrompt({ policy, input: null, onAnswer() {}, log }).startDeploy()
    const deps = { deployment: platform.context(), resolve, deleteEntities, log }
    return deployWithStateChanges(deps, (options) => platform.deploy(programOf(edit), options))
  }
  const restart = async () => {
    for (const isStopped of [true, false]) await setStopped(platform.context(), isStopped)
  }
  const user = (id = 'ann', type = 'user') => app.entity(userOf({}, type), id)
  return { platform, app, logs, save, restart, user }
}

/** Runs a test after a first release has stored the entities user/ann and other/ann. */
function inSession(body: (session: Awaited<ReturnType<typeof openSession>>) => Promise<void>, first: Edit = {}) {
  return withRunner(async (platform) => {
    const session = await openSession(platform)
    await session.save(first)
    for (const type of ['user', 'other'])
      for (const [name, value] of Object.entries(STORED)) await session.user('ann', type).set({ [name]: value })
    await body(session)
    expect(await session.user('ann', 'other').query('state')).toEqual(STORED)
    expect((await checkApp(platform.db, APP, { modules: [userOf(first)] })).problems).toEqual([])
  })
}

const withState = (fields: State): Edit => ({ state: () => ({ ...FIRST, ...fields }) })
const withLive = (world: State): Edit => ({
  behavior: { live: { initialState: () => ({ ...world }), tick() {}, views: {} } },
})

describe('holdfast dev keeps the data without asking if an edit', () => {
  it.each<[string, Edit, State]>([
    ['adds a field', withState({ tags: [] }), { tags: [] }],
    ['adds a field that depends on the id', { state: (id) => ({ ...FIRST, id }) }, { id: 'ann' }],
    ['adds a nested field', withState({ profile: { name: '', age: 1 } }), { profile: { name: 'Ann', age: 1 } }],
    ['adds a field and raises the version', { ...withState({ age: 1 }), model: { version: 2 } }, { age: 1 }],
    [
      'adds a field with a migration',
      { ...withState({ age: 1 }), model: { version: 2, migrations: { 1: (old: State) => ({ ...old, age: 40 }) } } },
      { age: 40 },
    ],
    ['removes a field', { state: () => ({ count: 0 }) }, {}],
    ['changes an initial value', withState({ count: 100 }), {}],
    ['lets a field start as null', withState({ profile: null }), {}],
    ['changes, adds and removes events', { model: { events: { set() {}, cleared() {} } } }, {}],
    ['adds a timer', { behavior: { timers: { ring() {} } } }, {}],
    ['adds a live state', withLive({ x: 0 }), {}],
  ])('%s', (_, edit, gained) =>
    inSession(async ({ save, restart, user }) => {
      await save(edit)
      expect(await user().query('state')).toEqual({ ...STORED, ...gained })
      await restart()
      expect(await user().query('state')).toEqual({ ...STORED, ...gained })
    }),
  )
})

describe.each<[string, { first?: Edit; edit: Edit; problem: string; kept: State | null }]>([
  [
    'renames a field',
    {
      edit: { state: () => ({ total: 0, profile: { name: '' } }) },
      problem: 'total may replace count',
      kept: { total: 0 },
    },
  ],
  [
    'renames a nested field',
    {
      edit: withState({ profile: { nick: '' } }),
      problem: 'profile.nick may replace profile.name',
      kept: { profile: { name: 'Ann', nick: '' } },
    },
  ],
  [
    'changes the type of a field',
    { edit: withState({ count: [] }), problem: 'count has changed from number to array', kept: { count: [] } },
  ],
  [
    'changes the type of a nested field',
    {
      edit: withState({ profile: { name: { first: '' } } }),
      problem: 'profile.name has changed from string to object',
      kept: { profile: { name: { first: '' } } },
    },
  ],
  ['lowers the version', { first: { model: { version: 2 } }, edit: {}, problem: 'version 1 cannot read', kept: null }],
  [
    'renames a live field',
    { first: withLive({ x: 0 }), edit: withLive({ y: 0 }), problem: 'new live field y', kept: null },
  ],
])('if an edit %s, holdfast dev', (_, { first = {}, edit, problem, kept }) => {
  it('changes nothing until it is told to, and then keeps what it can', () =>
    inSession(async ({ save, user }) => {
      await expect(save(edit)).rejects.toThrow(problem)
      expect(await user().query('state')).toEqual(STORED)
      if (kept === null) await expect(save(edit, 'keep')).rejects.toThrow(problem)
      else await save(edit, 'keep')
      expect(await user().query('state')).toEqual({ ...STORED, ...kept })
    }, first))

  it('deletes the entities of that type on request, and does not ask again', () =>
    inSession(async ({ save, restart, user }) => {
      await save(edit, 'delete')
      await user().set({ isNew: true })
      await restart()
      await save(edit)
      expect(await user().query('state')).toEqual({ ...(edit.state?.('ann') ?? FIRST), isNew: true })
    }, first))
})

describe('a field that holdfast dev has filled in', () => {
  const added = withState({ settings: { theme: 'light' } })
  const settings = { theme: 'light' }

  it('is reported with what production needs', () =>
    inSession(async ({ save, logs }) => {
      await save(added)
      await save(added)
      expect(logs).toEqual([expect.stringMatching(/user get settings from initialState; in production.*migration/)])
    }))

  it('is not filled in again after a reducer has deleted it', () =>
    inSession(async ({ save, restart, user }) => {
      await save(added)
      await user().set({ count: 5 })
      await user().unset('settings')
      await restart()
      expect(await user().query('state')).toEqual(STORED)
    }))

  it('keeps the value that it has when it is removed and added again', () =>
    inSession(async ({ save, user }) => {
      await save(added)
      await user().set({ settings: { theme: 'dark' } })
      await save({})
      await user('bob').set({ count: 1 })
      await save(added)
      expect(await user().query('state')).toMatchObject({ settings: { theme: 'dark' } })
      expect(await user('bob').query('state')).toMatchObject({ settings })
    }))

  it('is a conflict if it comes back with another type', () =>
    inSession(async ({ save }) => {
      await save(added)
      await save({})
      await expect(save(withState({ settings: [] }))).rejects.toThrow('settings has changed from object to array')
    }))

  it('is in earlier revisions, and in a rebuild', () =>
    inSession(async ({ app, save, user }) => {
      await save(added)
      expect((await user().stateAt(1)).state).toEqual({ ...FIRST, count: 5, settings })
      for (const options of [{ dryRun: true }, { from: 1 }])
        expect((await app.rebuildEntity('user', 'ann', options)).state).toEqual({ ...STORED, settings })
    }))

  it('reaches an entity that is first used after a later version', () =>
    inSession(async ({ save, restart, user }) => {
      await save(added)
      await save({ ...added, model: { version: 2, migrations: { 1: (old: State) => ({ ...old, count: 6 }) } } })
      // A call that fails writes a snapshot of the state before its migration.
      await expect(user().refuse()).rejects.toThrow('NO')
      await restart()
      expect(await user().query('state')).toEqual({ ...STORED, count: 6, settings })
    }))
})

describe('holdfast dev', () => {
  it('asks nothing about a type without entities', () =>
    inSession(async ({ app, save, user }) => {
      await app.deleteEntity('user', 'ann')
      await save(withState({ count: '' }))
      expect(await user().query('state')).toEqual({ ...FIRST, count: '' })
    }))

  it('lets a version be lowered that has stored nothing', () =>
    inSession(async ({ save, user }) => {
      await save({ model: { version: 2 } })
      await user().query('state')
      await save({})
      expect(await user().query('state')).toEqual(STORED)
    }))

  it('deletes nothing for a release that is refused for another reason', () =>
    inSession(async ({ save, user }) => {
      await expect(save({ ...withState({ count: '' }), model: { shards: 2 } }, 'delete')).rejects.toThrow(
        'set shards: 1',
      )
      expect(await user().query('state')).toEqual(STORED)
    }))

  it('deploys a workflow function that open runs do not fit, and says how to restart them', () => {
    const wait = (step: string) => workflow('wait', { shards: 1 }, (ctx) => ctx.sleep(step, '1d'))
    return inSession(
      async ({ app, platform, save }) => {
        await app.start('wait', undefined, { id: 'a' })
        await platform.sleep(1_000)
        const { warnings } = await save({ others: [wait('doze')] })
        expect(warnings.join()).toMatch(/wait\/a.*restart/s)
      },
      { others: [wait('nap')] },
    )
  })

  it('refuses a workflow function that has migrations, as a deploy does', () =>
    inSession(async ({ save }) => {
      const removedOption: object = { migrations: { 1: (old: object) => old } }
      const plan = workflow('plan', { shards: 1, version: 2, ...removedOption }, async () => {})
      await expect(save({ others: [plan] })).rejects.toThrow(/plan@2 has migrations.*remove migrations/)
    }))
})

describe('holdfast deploy still refuses', () => {
  it.each<[string, Edit, string]>([
    ['a new field', withState({ age: 0 }), 'a new field age, but is still version 1'],
    [
      'a new nested field',
      withState({ profile: { name: '', age: 0 } }),
      'a new field profile.age, but is still version 1',
    ],
    [
      'a higher version that adds a nested field without a migration',
      { ...withState({ profile: { name: '', age: 0 } }), model: { version: 2 } },
      'add it with migrations',
    ],
  ])('%s', (_, edit, problem) =>
    withRunner(async (platform) => {
      await platform.deploy(programOf({}), { minHealthyTime: 0 })
      await expect(platform.deploy(programOf(edit), { raiseVersion: true })).rejects.toThrow(problem)
    }),
  )
})

describe('the question about a conflict', () => {
  const conflict: Conflict = { types: ['user'], problems: ['user: a problem'], canKeep: true }

  function ask(asked = conflict) {
    const input = new PassThrough()
    const deps = { policy: 'ask', input, onAnswer: vi.fn(), log: vi.fn() } as const
    const prompt = new ConflictPrompt(deps)
    expect(() => prompt.startDeploy()(asked)).toThrow('deletes all entities of user')
    const type = (line: string) => void input.emit('data', `${line}\n`)
    return { ...deps, prompt, type }
  }

  it.each(['keep', 'delete'])('takes the answer %s for one deploy', (answer) => {
    const { prompt, type, onAnswer } = ask()
    type(answer)
    expect(onAnswer).toHaveBeenCalledOnce()
    expect(prompt.startDeploy()(conflict)).toBe(answer)
    expect(() => prompt.startDeploy()(conflict)).toThrow('a problem')
  })

  it.each(['', 'd', 'y', 'keep'])('does not take "%s" if the entities can only be deleted', (line) => {
    const { type, onAnswer, log } = ask({ ...conflict, canKeep: false })
    type(line)
    expect(onAnswer).not.toHaveBeenCalled()
    expect(log).toHaveBeenCalledWith('type delete, or change the code')
  })

  it('is asked again if the code has changed since the answer', () => {
    const { prompt, type } = ask()
    type('delete')
    expect(() => prompt.startDeploy()({ ...conflict, types: ['user', 'other'] })).toThrow('user, other')
  })

  it('is withdrawn when a file is saved', () => {
    const { prompt, type, onAnswer } = ask()
    prompt.startDeploy()
    type('delete')
    expect(onAnswer).not.toHaveBeenCalled()
  })
})
