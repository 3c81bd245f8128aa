/** The synchronous handlers of an entity. One mechanism runs them all, so their rows differ in few cells. */
import assert from 'node:assert/strict'
import { andThen, type Code, type Input, inputOf, type Output } from '../misbehaviours.js'
import { cannotOccur, outcome, type Place, type Program, SEES } from '../place.js'
import { defineProfile, type ProfileContext, profileOf, readProfile } from './profile.js'

export const ENTITY_CELLS: Place['cells'] = {
  'throws a non-error': outcome('the step fails', SEES.nonError, 'nothing'),
  'never returns': outcome('the step fails, because it must be synchronous', SEES.promise, 'nothing'),
  blocks: outcome('the host is killed, and the input is quarantined', SEES.quarantined, 'nothing'),
  'leaves a rejection unawaited': outcome('the step stands, and the host logs it', SEES.strayRejection, 'own data'),
  'acts after its timeout': outcome('its context throws', /could not act late: the context was used after/, 'own data'),
  'mutates its input': outcome('it changes only its own copy', SEES.ok, 'own data'),
  'mutates a module constant': outcome('the step of the next user fails', SEES.sharedObject, 'nothing'),
  'changes a built-in prototype': outcome('the change is undone, and the step fails', SEES.pollution, 'nothing'),
  'returns something unstorable': outcome('the step fails', SEES.unstorable, 'nothing'),
  'returns something huge': outcome('the step fails', SEES.tooLarge, 'nothing'),
  'is changed by a deploy': outcome('only new steps use the new code', SEES.ok, 'own data'),
}

/** A program that starts with the command `save`. */
export function saving(...modules: object[]): Program {
  const run: Program['run'] = async (client, user) => {
    // The first commit has a snapshot, so its events would never be read again.
    await profileOf(client, user).create!()
    return profileOf(client, user).save!(inputOf(user))
  }
  return { modules, run, read: readProfile }
}

function runCode(code: Code, ctx: ProfileContext, input: Input) {
  return code(input, () => ctx.emit('saved', { tags: ['late'] }))
}

export function emitOutput(code: Code, ctx: ProfileContext, input: Input): void {
  return andThen(runCode(code, ctx, input), (output) => ctx.emit('saved', output))
}

export const command: Place = {
  name: 'a command',
  isAsync: false,
  define: (code) => saving(defineProfile({ save: (ctx, input) => emitOutput(code, ctx, input) })),
  cells: ENTITY_CELLS,
}

export const commandReply: Place = {
  name: 'a command that computes its reply',
  isAsync: false,
  define(code) {
    const save = (ctx: ProfileContext, input: Input) => {
      ctx.emit('saved', input)
      return runCode(code, ctx, input)
    }
    return saving(defineProfile({ save }))
  },
  cells: ENTITY_CELLS,
}

export const message: Place = {
  name: 'a command that computes a message',
  isAsync: false,
  define(code) {
    const send = (ctx: ProfileContext, output: Output) => sendToSelf(ctx, 'set', output)
    return saving(defineProfile({ save: (ctx, input) => andThen(runCode(code, ctx, input), (out) => send(ctx, out)) }))
  },
  cells: ENTITY_CELLS,
}

export const reducer: Place = {
  name: 'a reducer',
  isAsync: false,
  define(code) {
    const reducer = (state: Output, input: Input) => {
      const output = code(input, () => state.tags.push('late'))
      return andThen(output, ({ tags }) => void Object.assign(state, { tags }))
    }
    return saving(defineProfile({ reducer }))
  },
  cells: {
    ...ENTITY_CELLS,
    'acts after its timeout': outcome(
      'the state throws',
      /could not act late: the state was changed after/,
      'own data',
    ),
    'is changed by a deploy': outcome('stored events keep the effect that they had', SEES.ok, 'own data'),
  },
}

export const view: Place = {
  name: 'a view, for a query or a watcher',
  isAsync: false,
  define: (code) => ({
    modules: [defineProfile({ view: (state, user) => code({ user, tags: state.tags }, () => state.tags.pop()) })],
    async run(client, user) {
      await profileOf(client, user).save!(inputOf(user))
      const { tags } = (await profileOf(client, user).query('custom', user)) as Output
      assert.equal(tags[0], user)
      return tags
    },
    read: readProfile,
  }),
  cells: {
    'throws a non-error': outcome('the query fails', SEES.nonError, 'own data'),
    'never returns': outcome('the query fails, because a view must be synchronous', SEES.promise, 'own data'),
    blocks: outcome('the host is killed, and the arguments are quarantined', SEES.quarantined, 'own data'),
    'leaves a rejection unawaited': outcome('the value stands, and the host logs it', SEES.strayRejection, 'own data'),
    'acts after its timeout': outcome('the state throws', /could not act late: .*only reducers may/, 'own data'),
    'mutates its input': outcome('the query fails', SEES.readOnlyState, 'own data'),
    'mutates a module constant': outcome('the query of the next user fails', SEES.sharedObject, 'own data'),
    'changes a built-in prototype': outcome('the change is undone, and the query fails', SEES.pollution, 'own data'),
    'returns something unstorable': outcome('the query fails', SEES.unstorable, 'own data'),
    'returns something huge': outcome('the query fails', SEES.tooLarge, 'own data'),
    'is changed by a deploy': outcome('new queries use the new code', SEES.ok, 'own data'),
  },
}

/** Nobody waits for a timer or for `onRejected`, so their failures appear in the log. */
export const timer: Place = {
  name: 'a timer',
  isAsync: false,
  define: (code) =>
    saving(
      defineProfile({
        save: (ctx) => ctx.setTimer('due', 10),
        timer: (ctx) => emitOutput(code, ctx, inputOf(ctx.id)),
      }),
    ),
  cells: {
    ...ENTITY_CELLS,
    'mutates its input': cannotOccur('it gets only a string and `ctx.state`, which is read-only as in a view'),
  },
}

export const onRejected: Place = {
  name: 'onRejected',
  isAsync: false,
  define: (code) =>
    saving(
      defineProfile({
        save: (ctx, input) => sendToSelf(ctx, 'refuse', input),
        onRejected: (ctx, input) => emitOutput(code, ctx, input),
      }),
    ),
  cells: ENTITY_CELLS,
}

const RECEIVER = defineProfile()

function sendToSelf(ctx: ProfileContext, name: string, value: unknown): void {
  const commands = ctx.send(RECEIVER, ctx.id) as Record<string, (value: unknown) => void>
  commands[name]!(value)
}
