/** The code of workflows: the function that builds a graph, and the tasks in it. */
import assert from 'node:assert/strict'
import { fn, graph, limit, NonRetryableError, task, workflow } from '../../../../src/app/index.js'
import { andThen, type Code, type Input, inputOf, type Output } from '../misbehaviours.js'
import { type Client, cannotOccur, outcome, type Place, type Program, SEES } from '../place.js'
import { ENTITY_CELLS } from './entity-handlers.js'

const ONCE = { timeout: '2s', maxAttempts: 1 } as const
const ONE_SHARD = { shards: 1 }

export const TASK_CELLS: Place['cells'] = {
  'throws a non-error': outcome('the attempt fails', SEES.nonError, 'nothing'),
  'never returns': outcome(
    'the run is stuck until the handler ends',
    /ignores ctx\.signal after its timeout/,
    'nothing',
  ),
  blocks: outcome('the host is killed, and the attempt fails', SEES.killed, 'nothing'),
  'leaves a rejection unawaited': outcome('the result stands, and the host logs it', SEES.strayRejection, 'own data'),
  'acts after its timeout': outcome(
    'the run waits for it, and takes its result',
    /had timed out; its result counts/,
    'own data',
  ),
  'mutates its input': outcome('it changes only its own copy', SEES.ok, 'own data'),
  'mutates a module constant': outcome('the host warns, since a cache looks the same', SEES.sharedObject, 'unchecked'),
  'changes a built-in prototype': outcome('the change is undone, and the attempt fails', SEES.pollution, 'nothing'),
  'returns something unstorable': outcome('the step fails', SEES.unstorable, 'nothing'),
  'returns something huge': outcome('the step fails', /TOO_LARGE/, 'nothing'),
  'is changed by a deploy': outcome('recorded results stay, and new attempts use the new code', SEES.ok, 'own data'),
}

/** Starts the workflow `job` by its name, so that the host builds the graph. */
export async function runJob({ app }: Client, user: string): Promise<unknown> {
  const run = await app.start('job', inputOf(user), { id: user })
  return run.result()
}

/** A program whose workflow `job` returns the tags. */
function returningTags(...modules: object[]): Program {
  const read = async ({ app }: Client, user: string) => {
    const run = app.getRun('job', user)
    const description = await run
      .describe()
      .catch((error) => (error.code === 'NOT_FOUND' ? null : Promise.reject(error)))
    return description?.status === 'completed' ? ((await run.result()) as Output).tags : []
  }
  return { modules, run: runJob, read }
}

/** Passes on the output of an earlier step, and checks that the run's input is still the original one. */
const confirm = task('confirm', ONCE, (_, output: Output, input: Input) => {
  assert.deepEqual(input, inputOf(input.user))
  return output
})

export const builder: Place = {
  name: 'a workflow function',
  isAsync: false,
  define(code) {
    const job = graph('job', ONE_SHARD, (w, input: Input) => {
      const output = code(input, () => w.sleep(1))
      return andThen(output, (value) => w.run(confirm, value, inputOf(input.user)))
    })
    return returningTags(job, confirm)
  },
  cells: {
    ...ENTITY_CELLS,
    'acts after its timeout': outcome('its builder throws', /could not act late: .*builder was used after/, 'own data'),
    'is changed by a deploy': outcome('each run keeps the graph that it started with', SEES.ok, 'own data'),
  },
}

export const limitFunction: Place = {
  name: "a workflow's limit function",
  isAsync: false,
  define(code) {
    const perUser = limit('per-user', { concurrency: 1, perKey: true })
    const choose = (input: Input) => andThen(code(input), ({ tags }) => perUser.key(tags[0]!))
    return returningTags(graph('job', { ...ONE_SHARD, limit: choose }, (_, { tags }: Input) => ({ tags })))
  },
  cells: {
    ...ENTITY_CELLS,
    'acts after its timeout': cannotOccur('it gets only a copy of the input'),
    'mutates a module constant': cannotOccur('it returns only limits, whose keys are strings'),
    'returns something unstorable': outcome('the start fails', /the key of the limit per-user is undefined/, 'nothing'),
    'returns something huge': outcome('the start fails', /expected a string of 1 to 256 characters/, 'nothing'),
    'is changed by a deploy': outcome('each run keeps the limits that it started with', SEES.ok, 'own data'),
  },
}

export const queueFunction: Place = {
  name: "a workflow's queue function",
  isAsync: false,
  define(code) {
    const queue = (input: Input) => andThen(code(input), ({ tags }) => tags[0]!)
    return returningTags(graph('job', { ...ONE_SHARD, queue }, (_, { tags }: Input) => ({ tags })))
  },
  cells: {
    ...limitFunction.cells,
    'mutates a module constant': cannotOccur('it returns only a string'),
    'returns something unstorable': outcome('the start fails', /option queue of job returns is undefined/, 'nothing'),
    'is changed by a deploy': outcome('each run stays in the queue that it has joined', SEES.ok, 'own data'),
  },
}

export const taskHandler: Place = {
  name: 'a task',
  isAsync: true,
  define(code) {
    const step = task('step', ONCE, (_, input: Input) => code(input))
    const job = graph('job', ONE_SHARD, (w, input: Input) => w.run(confirm, w.run(step, input), input))
    return returningTags(job, step, confirm)
  },
  cells: TASK_CELLS,
}

export const defineIsolatedStep = (code: Code) =>
  task('step', { ...ONCE, isolated: true }, (_, input: Input) => code(input))

const KILLED_AT_TIMEOUT = outcome('its process is killed, and the attempt fails', /timed out/, 'nothing')

export const isolatedTask: Place = {
  name: 'an isolated task',
  isAsync: true,
  isolatedModule: new URL('../harness/isolated-module.js', import.meta.url).href,
  define(code) {
    const step = defineIsolatedStep(code)
    const job = graph('job', ONE_SHARD, (w, input: Input) => w.run(confirm, w.run(step, input), input))
    return returningTags(job, step, confirm)
  },
  cells: {
    ...TASK_CELLS,
    'never returns': KILLED_AT_TIMEOUT,
    blocks: KILLED_AT_TIMEOUT,
    'acts after its timeout': KILLED_AT_TIMEOUT,
  },
}

export const singleTaskFunction: Place = {
  name: 'a function from fn()',
  isAsync: true,
  define: (code) => returningTags(fn('job', { ...ONCE, ...ONE_SHARD }, (_, input: Input) => code(input))),
  cells: TASK_CELLS,
}

export const inlineStep: Place = {
  name: 'an inline step',
  isAsync: true,
  define(code) {
    const job = workflow('job', ONE_SHARD, async (ctx, input: Input) => {
      const output = await ctx.step('step', ONCE, () => code(input))
      return ctx.run(confirm, output, input)
    })
    return returningTags(job, confirm)
  },
  cells: {
    ...TASK_CELLS,
    'mutates its input': outcome('a replay lacks the change, so the function diverges', /has diverged/, 'nothing'),
  },
}

export const durableFunction: Place = {
  name: 'a workflow function',
  // It may await only steps, so its code is given no timer to await.
  isAsync: false,
  define(code) {
    const job = workflow('job', ONE_SHARD, async (ctx, input: Input) => {
      const output = await code(input, () => ctx.sleep('nap', 1))
      return ctx.run(confirm, output, inputOf(input.user))
    })
    return returningTags(job, confirm)
  },
  cells: {
    'throws a non-error': outcome('the attempt fails', SEES.nonError, 'nothing'),
    'never returns': outcome('the attempt fails at once', /waits for something that is not a step/, 'nothing'),
    blocks: outcome('the host is killed, and the attempt fails', SEES.killed, 'nothing'),
    'leaves a rejection unawaited': outcome('the turn stands, and the host logs it', SEES.strayRejection, 'own data'),
    'acts after its timeout': outcome(
      'its context ignores the call, and the host logs it',
      /used ctx\.sleep.* after awaiting/,
      'own data',
    ),
    'mutates its input': outcome('it changes only its own copy', SEES.ok, 'own data'),
    'mutates a module constant': outcome('the attempt of the next user fails', SEES.sharedObject, 'nothing'),
    'changes a built-in prototype': outcome('the change is undone, and the attempt fails', SEES.pollution, 'nothing'),
    'returns something unstorable': outcome('the attempt fails', SEES.unstorable, 'nothing'),
    'returns something huge': outcome(
      'it may pass on 128 MiB, but the step that returns it fails',
      /TOO_LARGE/,
      'nothing',
    ),
    'is changed by a deploy': outcome('recorded turns stay, and new ones use the new code', SEES.ok, 'own data'),
  },
}

/** The user's tags count as stored once the compensation has succeeded, and the run has therefore ended. */
export const compensation: Place = {
  name: 'a compensation',
  isAsync: true,
  define(code) {
    const reserve = task('reserve', () => {})
    const decline = task('decline', () => Promise.reject(new NonRetryableError('declined')))
    const release = task('release', ONCE, (_, input: Input) => code(input))
    const job = graph('job', { ...ONE_SHARD, onFailure: 'fail' }, (w, input: Input) => {
      const reserved = w.run(reserve)
      w.compensate(reserved).run(release, input)
      return w.after(reserved).run(decline)
    })
    return {
      modules: [job, reserve, decline, release],
      run: (client, user) => runJob(client, user).catch((error) => error.code === 'FAILED' || Promise.reject(error)),
      read: async ({ app }, user) => ((await app.getRun(job, user).describe()).status === 'failed' ? [user] : []),
    }
  },
  cells: TASK_CELLS,
}
