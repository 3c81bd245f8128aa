import { expectArgument } from '../../../common/base/arguments.js'
import type { TupleElement } from '../../../common/base/tuple.js'
import { partId, partOf } from '../../consumer/part.js'
import type { ConsumerStatus, ConsumerHandle } from '../../consumer/types.js'
import { expectId } from '../../entity/definition.js'
import { RejectedError } from '../../entity/outcome.js'
import { shardNumber, keys, type RowKey } from '../../entity/rows.js'
import { readConsumer } from '../inspect/consumers.js'
import { shardsOf } from '../inspect/lists.js'
import { type AppContext, callBuiltIn, builtInTypeName, requireEntityType } from './built-in.js'

/** Implements `app.consumer`. Reads go to the store, and repairs to the hosts that own the partitions. */
export class ConsumerClient implements ConsumerHandle {
  readonly #context: AppContext
  readonly #kind: string

  constructor(context: AppContext, of: unknown) {
    this.#context = context
    this.#kind = builtInTypeName('consumer', of)
  }

  async status(): Promise<ConsumerStatus> {
    return readConsumer(this.#context.db, await this.#stored())
  }

  async *rows<T>(prefix: RowKey = []): AsyncGenerator<{ partition: number; key: TupleElement[]; value: T }> {
    expectArgument('the prefix', prefix, 'an array')
    for (const group of shardsOf(await this.#stored())) {
      for await (const { key, value } of this.#context.db.scan<T>({ prefix: keys.index(group, 'rows', ...prefix) })) {
        yield { partition: group[2], key: (key as RowKey).slice(2), value }
      }
    }
  }

  async retry(): Promise<void> {
    const stored = await this.#stored()
    await Promise.all(shardsOf(stored).map(([, , partition]) => this.#call(partId(partition, stored.shards), 'retry')))
  }

  async skip(id: string, n: number): Promise<void> {
    expectId('the id', id)
    expectArgument('n', n, 'a whole number from 1')
    const held = (await this.status()).deadLetters.find((each) => each.id === id)
    if (held !== undefined && held.revision > n)
      throw new RejectedError('NOT_FOUND', `the first dead letter of ${id} is revision ${held.revision}, not ${n}`)
    const { shards: parts, source } = await this.#stored()
    const { shards } = await requireEntityType(this.#context, 'entity', source!)
    await this.#call(partId(partOf(shardNumber(id, shards), { groups: shards, parts }), parts), 'skip', id, n)
  }

  #call(id: string, command: string, ...args: unknown[]): Promise<unknown> {
    return callBuiltIn(this.#context, { category: 'consumer', type: this.#kind, id }, command, args)
  }

  #stored() {
    return requireEntityType(this.#context, 'consumer', this.#kind)
  }
}
