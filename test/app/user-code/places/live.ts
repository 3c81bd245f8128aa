/** The code around a live state. Nobody waits for a tick, so its failures appear in the log. */
import assert from 'node:assert/strict'
import type { Schema } from '../../../../src/app/index.js'
import { encode } from '../../../../src/app/model/entity/values/values.js'
import { viewPollerOf } from '../../../../src/app/runtime/host/app.js'
import { andThen, type Input, inputOf, type Output } from '../misbehaviours.js'
import { cannotOccur, outcome, type Place, type Program, SEES } from '../place.js'
import { ENTITY_CELLS } from './entity-handlers.js'
import { connect } from './presence.js'
import { defineProfile, type ProfileContext, type ProfileLiveState, readProfile } from './profile.js'

type Live = NonNullable<NonNullable<Parameters<typeof defineProfile>[0]>['live']>

const FROZEN = /object is not extensible/
const ANY_INPUT: Schema<Input> = { '~standard': { validate: (value) => ({ value }) } }

/** A program whose user connects and sets an input. The tick stores what it finds in the live state. */
function playing(parts: Partial<Live>): Program {
  const live: Live = {
    interval: '500ms',
    input: ANY_INPUT,
    initialState: () => ({ output: null }),
    tick: save,
    views: {},
    ...parts,
  }
  return {
    modules: [defineProfile({ live })],
    run: async (client, user) => (await connect(client, user)).setInput(encode(inputOf(user))),
    read: readProfile,
  }
}

function save(ctx: ProfileContext, { output }: ProfileLiveState): void {
  if (output !== null && ctx.state.tags.length === 0) ctx.emit('saved', output)
}

export const tick: Place = {
  name: 'a tick',
  isAsync: false,
  define: (code) =>
    playing({
      tick(ctx, state) {
        const input = ctx.inputs.get(ctx.id) as Input | undefined
        if (state.output !== null || input === undefined) return save(ctx, state)
        const output = code(input, () => ctx.emit('saved', { tags: ['late'] }))
        return andThen(output, (result) => {
          state.output = result
        })
      },
    }),
  cells: { ...ENTITY_CELLS, 'mutates its input': outcome('the tick fails', FROZEN, 'nothing') },
}

export const liveInitialState: Place = {
  name: 'live.initialState',
  isAsync: false,
  define(code) {
    const initialState = (state: { readonly tags: readonly string[] }) => {
      const tags = state.tags as string[]
      const output = code({ user: tags[0]!, tags }, () => tags.pop())
      return andThen(output, (result) => ({ output: result }))
    }
    // The code learns its user from the durable state.
    const durable = (user: string) => ({ tags: [user] })
    const live: Live = { interval: '500ms', initialState, tick() {}, views: { tags: (state) => state.output!.tags } }
    return {
      modules: [defineProfile({ initialState: durable, live })],
      run: async (client, user) => {
        await connect(client, user)
        assert.equal(((await firstValue(client, user, 'tags')) as string[])[0], user)
      },
      read: readProfile,
    }
  },
  cells: {
    'throws a non-error': outcome('the tick fails', SEES.nonError, 'own data'),
    'never returns': outcome('the tick fails, because it must be synchronous', SEES.promise, 'own data'),
    blocks: outcome('the host is killed, and the tick is quarantined', SEES.quarantined, 'own data'),
    'leaves a rejection unawaited': outcome('the state stands, and the host logs it', SEES.strayRejection, 'own data'),
    'acts after its timeout': outcome('the state throws', /could not act late: .*only reducers may/, 'own data'),
    'mutates its input': outcome('the tick fails', SEES.readOnlyState, 'own data'),
    'mutates a module constant': outcome('the tick of the next user fails', SEES.sharedObject, 'own data'),
    'changes a built-in prototype': outcome('the change is undone, and the tick fails', SEES.pollution, 'own data'),
    'returns something unstorable': outcome('the tick fails', SEES.unstorable, 'own data'),
    'returns something huge': outcome('the tick fails', SEES.tooLarge, 'own data'),
    'is changed by a deploy': outcome('only new live states use the new code', SEES.ok, 'own data'),
  },
}

export const liveView: Place = {
  name: 'a live view',
  isAsync: false,
  define(code) {
    const program = playing({
      tick(ctx, state) {
        state.output ??= { tags: [ctx.id] }
        save(ctx, state)
      },
      views: {
        custom: {
          perCaller({ state, caller }) {
            const tags = state.output!.tags as string[]
            return code({ user: caller!, tags }, () => tags.pop())
          },
        },
      },
    })
    const run: Program['run'] = async (client, user) => {
      await program.run(client, user)
      assert.equal(((await firstValue(client, user, 'custom')) as Output).tags[0], user)
    }
    return { ...program, run }
  },
  cells: {
    'throws a non-error': outcome('the watch fails', SEES.nonError, 'own data'),
    'never returns': outcome('the watch fails, because a view must be synchronous', SEES.promise, 'own data'),
    blocks: outcome('the host is killed, and the view is quarantined for its viewer', SEES.quarantined, 'own data'),
    'leaves a rejection unawaited': outcome('the value stands, and the host logs it', SEES.strayRejection, 'own data'),
    'acts after its timeout': outcome('the state throws', /could not act late: Cannot delete property/, 'own data'),
    'mutates its input': outcome('the watch fails', /only the tick may change the live state/, 'own data'),
    'mutates a module constant': outcome('the watch of the next user fails', SEES.sharedObject, 'own data'),
    'changes a built-in prototype': outcome('the change is undone, and the watch fails', SEES.pollution, 'own data'),
    'returns something unstorable': outcome('the watch fails', SEES.unstorable, 'own data'),
    'returns something huge': outcome('the watch fails', SEES.tooLarge, 'own data'),
    'is changed by a deploy': outcome('new values come from the new code', SEES.ok, 'own data'),
  },
}

export const inputSchema: Place = {
  name: 'the schema of an input',
  isAsync: false,
  define: (code) =>
    playing({
      input: { '~standard': { validate: (input) => andThen(code(input as Input), (value) => ({ value })) } },
      tick(ctx, state) {
        state.output ??= (ctx.inputs.get(ctx.id) as Output | undefined) ?? null
        save(ctx, state)
      },
    }),
  cells: {
    'throws a non-error': outcome('the input is ignored', SEES.nonError, 'nothing'),
    'never returns': outcome('the input is ignored, because a schema must be synchronous', SEES.promise, 'nothing'),
    blocks: outcome('the host is killed, and the input is quarantined', SEES.quarantined, 'nothing'),
    'leaves a rejection unawaited': outcome('the input stands, and the host logs it', SEES.strayRejection, 'own data'),
    'acts after its timeout': cannotOccur('it gets no context, and its result is copied'),
    'mutates its input': outcome('it changes only its own copy', SEES.ok, 'own data'),
    'mutates a module constant': outcome('the input of the next user is ignored', SEES.sharedObject, 'nothing'),
    'changes a built-in prototype': outcome(
      'the change is undone, and the input is ignored',
      SEES.pollution,
      'nothing',
    ),
    'returns something unstorable': outcome('the input is ignored', SEES.unstorable, 'nothing'),
    'returns something huge': outcome('a tick that stores it fails', SEES.tooLarge, 'nothing'),
    'is changed by a deploy': outcome('only new inputs use the new code', SEES.ok, 'own data'),
  },
}

async function firstValue({ app }: Parameters<Program['run']>[0], user: string, view: string): Promise<unknown> {
  const changes = viewPollerOf(app).watch({ type: 'profile', id: user, view: [view], caller: user, isLive: true })
  for await (const change of changes) return [...change.valuesAfter(undefined)][0]!.value
  return undefined
}
