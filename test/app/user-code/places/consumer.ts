import assert from 'node:assert/strict'
import { consumer } from '../../../../src/app/index.js'
import type { Input } from '../misbehaviours.js'
import { type Client, outcome, type Place, SEES } from '../place.js'
import { saving } from './entity-handlers.js'
import { defineProfile } from './profile.js'

async function read({ app }: Client, user: string): Promise<string[]> {
  for await (const { value } of app.consumer('indexer').rows<string[]>([user])) return value
  return []
}

const DEAD_LETTERED = 'the commit is dead-lettered'

export const consumerHandler: Place = {
  name: 'a consumer',
  isAsync: true,
  define(code) {
    const source = defineProfile()
    const indexer = consumer(
      'indexer',
      { source, partitions: 1, maxAttempts: 1, timeout: '2s' },
      async (batch, ctx) => {
        for (const { id, events } of batch) {
          const input = events[0]![1] as Input
          assert.deepEqual(input.tags, [id])
          const { tags } = await code(input, () => ctx.put([id], ['late']))
          ctx.put([id], tags)
        }
      },
    )
    return { ...saving(source, indexer), read }
  },
  cells: {
    'throws a non-error': outcome(DEAD_LETTERED, SEES.nonError, 'nothing'),
    'never returns': outcome(DEAD_LETTERED, /dead-lettered: the handler timed out/, 'nothing'),
    blocks: outcome(`three hosts are killed, and ${DEAD_LETTERED}`, /dead-lettered: 3 hosts were lost/, 'nothing'),
    'leaves a rejection unawaited': outcome('the batch stands, and the host logs it', SEES.strayRejection, 'own data'),
    'acts after its timeout': outcome('its context throws', /could not act late: this batch has finished/, 'nothing'),
    'mutates its input': outcome('it changes only its own copy', SEES.ok, 'own data'),
    'mutates a module constant': outcome("the next user's commit is dead-lettered", SEES.sharedObject, 'nothing'),
    'changes a built-in prototype': outcome(`the change is undone, and ${DEAD_LETTERED}`, SEES.pollution, 'nothing'),
    'returns something unstorable': outcome(DEAD_LETTERED, SEES.unstorable, 'nothing'),
    'returns something huge': outcome(DEAD_LETTERED, SEES.tooLarge, 'nothing'),
    'is changed by a deploy': outcome('its rows stay, and new commits get the new code', SEES.ok, 'own data'),
  },
}
