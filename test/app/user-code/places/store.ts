/**
 * Callbacks of the store's client. They run as part of the code that has called the client, which here is a function
 * on a host. So the mechanisms of tasks cover them. In a program of your own, its rules apply instead.
 */
import assert from 'node:assert/strict'
import { fn } from '../../../../src/app/index.js'
import { table } from '../../../../src/client/tables/index.js'
import { andThen, type Input, inputOf } from '../misbehaviours.js'
import { cannotOccur, outcome, type Place, SEES, undetectable } from '../place.js'
import { runJob, TASK_CELLS } from './workflow.js'

const JOB = { timeout: '1m', shards: 1 } as const

export const transactionCallback: Place = {
  name: "a transaction's callback",
  isAsync: true,
  define(code) {
    const job = fn('job', JOB, async ({ db }, { user }: Input) => {
      await db.put(['input', user], inputOf(user))
      await db.transaction(
        async (tx) => {
          const { tags } = await code((await tx.get<Input>(['input', user]))!, () => tx.put(['tags', user], ['late']))
          assert.deepEqual(await tx.get(['input', user]), inputOf(user))
          tx.put(['tags', user], tags)
        },
        { timeout: '10s' },
      )
    })
    return { modules: [job], run: runJob, read: async ({ db }, user) => (await db.get<string[]>(['tags', user])) ?? [] }
  },
  cells: {
    'throws a non-error': outcome('the transaction throws it', SEES.nonError, 'nothing'),
    'never returns': outcome('the transaction times out', /did not finish within 10s; nothing was written/, 'nothing'),
    blocks: TASK_CELLS.blocks,
    'leaves a rejection unawaited': outcome('the host logs it, as for its task', SEES.strayRejection, 'own data'),
    'acts after its timeout': outcome('`tx` throws', /could not act late: .*transaction/, 'nothing'),
    'mutates its input': outcome('it changes only its own copy of what it has read', SEES.ok, 'own data'),
    'mutates a module constant': undetectable('correct programs also write an object, change it and write it again'),
    'changes a built-in prototype': outcome('the change is undone and reported', /Object\.prototype/, 'own data'),
    'returns something unstorable': outcome('`tx.put` throws', SEES.unstorable, 'nothing'),
    'returns something huge': outcome('the transaction fails', /expected at most|too large/i, 'nothing'),
    'is changed by a deploy': outcome('only new transactions use the new code', SEES.ok, 'own data'),
  },
}

const profiles = table<Input>()('profiles', { key: ['user'] })

export const tableUpdate: Place = {
  name: "the callback of a table's update",
  isAsync: false,
  define(code) {
    const job = fn('job', JOB, async ({ db }, input: Input) => {
      await profiles.migrate(db)
      const rows = profiles.in(db)
      await rows.put({ user: input.user, tags: [] })
      await rows.update([input.user], (row) => {
        row.tags.push(input.user)
        return andThen(code(row), ({ tags }) => ({ ...row, tags }))
      })
    })
    return {
      modules: [job],
      run: runJob,
      read: async ({ db }, user) => (await profiles.in(db).get([user]))?.tags ?? [],
    }
  },
  cells: {
    ...transactionCallback.cells,
    'throws a non-error': outcome('the update throws it', SEES.nonError, 'nothing'),
    'never returns': outcome('the update fails, because it must be synchronous', /must be synchronous/, 'nothing'),
    'acts after its timeout': cannotOccur('it is synchronous, and gets only a copy of the row'),
    'mutates its input': outcome('it changes a copy, and only what it returns is stored', SEES.ok, 'own data'),
    'returns something unstorable': outcome('the update fails', SEES.unstorable, 'nothing'),
    'returns something huge': outcome('the update fails', /expected at most|too large/i, 'nothing'),
    'is changed by a deploy': outcome('only new updates use the new code', SEES.ok, 'own data'),
  },
}

const RESULT_IGNORED = cannotOccur('its result is ignored')

const tagsBefore = (user: string) => table<{ id: number; tag: string }>()(user, { key: ['id'] })
const tagsAfter = (user: string) =>
  table<{ id: number; tag: string }>()(user, { key: ['id'], indexes: { byTag: { on: ['tag'] } } })

/** A table's migration runs no schema and no transform. Its only user code is `onProgress`. */
export const tableMigration: Place = {
  name: "onProgress of a table's migration",
  isAsync: false,
  define(code) {
    const job = fn('job', JOB, async ({ db }, input: Input) => {
      await tagsBefore(input.user).migrate(db)
      await tagsBefore(input.user).in(db).put({ id: 1, tag: input.user })
      const onProgress = ({ phase }: { phase: string }): unknown => phase === 'waiting' && code(input)
      await tagsAfter(input.user).migrate(db, { onProgress })
    })
    return {
      modules: [job],
      run: runJob,
      async read({ db }, user) {
        const { rows } = await tagsAfter(user).in(db).index.byTag.scanPage()
        return rows.map(({ tag }) => tag)
      },
    }
  },
  cells: {
    'throws a non-error': outcome('migrate throws it, and the index is not used', SEES.nonError, 'FAILED_PRECONDITION'),
    'never returns': outcome('the migration does not wait for it', SEES.ok, 'own data'),
    blocks: outcome('the host is killed, and the index is not used', SEES.killed, 'FAILED_PRECONDITION'),
    'leaves a rejection unawaited': outcome('the host logs it, as for its task', SEES.strayRejection, 'own data'),
    'acts after its timeout': cannotOccur('it gets nothing with which to act'),
    'mutates its input': cannotOccur('it gets a new object with two strings and a number, which is not read again'),
    'mutates a module constant': RESULT_IGNORED,
    'changes a built-in prototype': outcome('the change is undone and reported', /Object\.prototype/, 'own data'),
    'returns something unstorable': RESULT_IGNORED,
    'returns something huge': RESULT_IGNORED,
    'is changed by a deploy': outcome('finished indexes stay as they are', SEES.ok, 'own data'),
  },
}
