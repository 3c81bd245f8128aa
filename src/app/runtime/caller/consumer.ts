import { expectArgument } from '../../../common/base/arguments.js'
import { HoldfastError } from '../../../common/base/errors.js'
import type { TupleElement } from '../../../common/base/tuple.js'
import { adviceOnGap, partitionCommands, partitionId, partitionOf } from '../../model/consumer/partition.js'
import type { ConsumerHandle, ConsumerStatus } from '../../model/consumer/types.js'
import { RejectedError } from '../../model/entity/calls/outcome.js'
import type { CommandCall } from '../../model/entity/calls/typed-commands.js'
import { expectId } from '../../model/entity/definition.js'
import { type EntityTypeRow, elementsInIndex, keys, type RowKey, shardNumber } from '../../model/entity/rows.js'
import { deleteConsumer } from '../storage/consumers/deletion.js'
import { readConsumer, readPartitionState } from '../storage/inspect/consumers.js'
import { type StoredEntityType, shardsOf } from '../storage/inspect/lists.js'
import { type AppContext, builtInTypeName, callBuiltIn, requireEntityType } from './built-in.js'
import { expectNoTransaction } from './requests.js'

/** Implements `app.consumer`. Reads go to the store, and repairs to the hosts that own the partitions. */
export class ConsumerClient implements ConsumerHandle {
  readonly #context: AppContext
  readonly #name: string

  constructor(context: AppContext, consumer: unknown) {
    this.#context = context
    this.#name = builtInTypeName('consumer', consumer)
  }

  async status(): Promise<ConsumerStatus> {
    return readConsumer(this.#context.db, await this.#registration())
  }

  async *rows<T>(prefix: RowKey = []): AsyncGenerator<{ partition: number; key: TupleElement[]; value: T }> {
    expectArgument('the prefix', prefix, 'an array')
    const stored = await this.#registration()
    await this.#expectNothingMissed(stored)
    for (const shard of shardsOf(stored)) {
      for await (const { key, value } of this.#context.db.scan<T>({ prefix: keys.index(shard, 'rows', ...prefix) })) {
        yield { partition: shard.number, key: elementsInIndex(key), value }
      }
    }
  }

  retry(): Promise<void> {
    return this.#callAllPartitions(partitionCommands.retry({}))
  }

  acknowledgeMissed(): Promise<void> {
    return this.#callAllPartitions(partitionCommands.acknowledgeMissed({}))
  }

  async skip(id: string, revision: number): Promise<void> {
    expectId('the id', id)
    expectArgument('revision', revision, 'a positive integer')
    const deadLetters = (await this.status()).deadLetters.find((each) => each.id === id)
    if (deadLetters !== undefined && deadLetters.revision > revision)
      throw new RejectedError(
        'NOT_FOUND',
        `the first dead letter of ${id} is revision ${deadLetters.revision}, not ${revision}`,
      )
    const { shards: partitions, source } = await this.#registration()
    const { shards } = await requireEntityType(this.#context, 'entity', source!)
    const partition = partitionOf(shardNumber(id, shards), { shards, partitions })
    await this.#call(partitionId(partition, partitions), partitionCommands.skip({ id, revision }))
  }

  async delete(): Promise<boolean> {
    expectNoTransaction()
    const { db, directory } = this.#context
    const existed = await deleteConsumer(db, directory.app, this.#name, directory.nowMs())
    await directory.refresh()
    return existed
  }

  async #expectNothingMissed(stored: StoredEntityType & EntityTypeRow): Promise<void> {
    const { app, type, source = '', shards: partitions } = stored
    const reads = shardsOf(stored).map((shard) => readPartitionState(this.#context.db, shard, source, partitions))
    const missed = (await Promise.all(reads)).reduce((sum, state) => sum + state.missed, 0)
    if (missed === 0) return
    const problem = `the rows of ${type} are incomplete, because it missed ${missed} commits of ${source} that had been deleted`
    throw new HoldfastError('FAILED_PRECONDITION', `${problem}; ${adviceOnGap(app, type)}`)
  }

  async #callAllPartitions(command: CommandCall): Promise<void> {
    const stored = await this.#registration()
    await Promise.all(
      shardsOf(stored).map(({ number: partition }) => this.#call(partitionId(partition, stored.shards), command)),
    )
  }

  #call(id: string, command: CommandCall): Promise<unknown> {
    return callBuiltIn(this.#context, { category: 'consumer', type: this.#name, id }, command)
  }

  #registration() {
    return requireEntityType(this.#context, 'consumer', this.#name)
  }
}
