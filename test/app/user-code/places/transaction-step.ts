/** The body of `ctx.transaction`, which must write nothing unless its step completes. */
import { workflow } from '../../../../src/app/index.js'
import { type Input, inputOf } from '../misbehaviours.js'
import { outcome, type Place, SEES } from '../place.js'
import { runJob, TASK_CELLS } from './workflow.js'

const TIMED_OUT = outcome('the step fails at its timeout', /timed out/, 'nothing')

export const transactionStep: Place = {
  name: 'a transaction step',
  isAsync: true,
  define(code) {
    const job = workflow('job', { shards: 1 }, (ctx, { user }: Input) =>
      ctx.transaction('write', { timeout: '2s', maxAttempts: 1 }, async (tx) => {
        tx.put(['tags', user], [user])
        return code(inputOf(user), () => tx.put(['tags', user], ['late']))
      }),
    )
    return { modules: [job], run: runJob, read: async ({ db }, user) => (await db.get<string[]>(['tags', user])) ?? [] }
  },
  cells: {
    ...TASK_CELLS,
    'never returns': TIMED_OUT,
    'acts after its timeout': TIMED_OUT,
    'leaves a rejection unawaited': outcome('the attempt is aborted before it commits', SEES.strayRejection, 'nothing'),
  },
}
