/**
 * The rows of a consumer's *dead letters*: commits that its handler has failed on, or that wait behind such a commit of
 * the same entity. They are copied, because the source may delete a commit once the consumer's offset has passed it.
 */
import { type ConsumerDefinition, sourceEntity } from '../../../model/consumer/consumer.js'
import type { CommitId, DeadLetterRow } from '../../../model/consumer/partition.js'
import { keys, parseFailedCommitKey, type RowWrite, type ShardKey } from '../../../model/entity/rows.js'
import { decode, encode } from '../../../model/entity/values/values.js'
import type { Shard } from '../../owner/shard.js'
import type { EncodedCommit } from '../../storage/consumers/items.js'
import { readStates } from '../../storage/consumers/states.js'

interface DeadLetter extends CommitId, Pick<DeadLetterRow, 'error'> {
  readonly bytes: Uint8Array
  state?: Uint8Array | undefined
}

/**
 * Returns the writes that store a dead letter. `error` is null for a commit that only waits behind another. The
 * entity's state gets a second row, because the state and the commit can each be as large as a row.
 */
export function deadLetterRows(shard: ShardKey, commit: EncodedCommit, error: string | null): RowWrite[] {
  const key = keys.index(shard, 'failedCommits', commit.id, commit.revision)
  const row = { key, value: encode({ commit: commit.bytes, error } satisfies DeadLetterRow) }
  return commit.state === undefined ? [row] : [row, { key: [...key, 'state'], value: commit.state }]
}

export function deadLetterDeletions(shard: ShardKey, commit: EncodedCommit): RowWrite[] {
  return deadLetterRows(shard, commit, null).map(({ key }) => ({ key, value: null }))
}

/** Reads an entity's oldest dead letters: at most `limit`, and no more than fit into a batch. */
export async function readDeadLetters(shard: Shard, id: string, limit: number): Promise<DeadLetter[]> {
  const { db } = shard.host.ports
  const { batch, source, withState } = shard.definition as ConsumerDefinition
  const prefix = keys.index(shard.key, 'failedCommits', id)
  const letters: DeadLetter[] = []
  let bytes = 0
  for await (const { key, value } of db.scan<Uint8Array>({ prefix, limit: 2 * limit, raw: true })) {
    const { revision, isSnapshot } = parseFailedCommitKey(key)
    if (isSnapshot) letters.at(-1)!.state = value
    else {
      const { commit, error } = decode<DeadLetterRow>(value)
      letters.push({ id, revision, bytes: commit, error })
    }
    bytes += value.length
    if (letters.length > limit || (letters.length > 1 && bytes > batch.maxBytes)) {
      letters.pop()
      break
    }
  }
  // A deploy may have added `withState` since a commit was dead-lettered. Its state must then be read from the source,
  // and may be of any size, so only the first letter is returned.
  const [first] = letters
  if (!withState || first === undefined || letters.every(({ state }) => state !== undefined)) return letters
  first.state ??= (await readStates(db, sourceEntity(shard.key.app, source, id), [first.revision])).get(first.revision)
  return [first]
}
