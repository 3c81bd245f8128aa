/**
 * The rows of a checkpointer with the prefix `P`.
 *
 * | key | value |
 * |---|---|
 * | `[...P, 'checkpoints', thread, namespace, checkpoint]` | `CheckpointRow` |
 * | `[...P, 'writes', thread, namespace, checkpoint, task]` | `TaskRow` |
 * | `[...P, 'uploads', thread, id]` | true, while chunks are written ahead of the row that will refer to them |
 * | `[...P, 'chunks', thread, hash]` | bytes |
 *
 * A chat is one channel, so storing each changed channel would store all earlier images again with every message. And
 * the branches of a thread count their versions separately, so a channel's version does not identify a value. Large
 * values are therefore cut into chunks, which are stored under their hash. A checkpoint writes only those that its
 * parent lacks. It has no TTL, because a delta channel is rebuilt from older ones.
 */
import { keyElement } from '../shared/key-element.js'
import type { Tuple } from '../shared/options.js'

/** A thread is deleted in this order, so that no chunk goes before the rows that refer to it. */
export const ROW_KINDS = ['checkpoints', 'writes', 'uploads', 'chunks'] as const

/** A serialized value: the bytes themselves, or the hashes of their chunks. `type` belongs to the serializer. */
export type StoredValue = { readonly type: string } & (
  | { readonly bytes: Uint8Array }
  | { readonly chunks: readonly string[] }
)

export interface CheckpointAddress {
  readonly threadId: string
  readonly namespace: string
  readonly checkpointId: string
}

export interface StoredChannel {
  readonly name: string
  readonly version: number | string | null
  readonly value: StoredValue
}

/** It repeats its address, because the key may have only hashes of it. */
export interface CheckpointRow extends CheckpointAddress {
  readonly parentId: string | null
  /** The checkpoint without its channel values. */
  readonly checkpoint: StoredValue
  readonly metadata: StoredValue
  readonly channels: readonly StoredChannel[]
}

export interface StoredWrite {
  /** The position among the task's writes. It is negative for errors, interrupts and the like. */
  readonly index: number
  readonly taskPath: string
  readonly channel: string
  readonly value: StoredValue
}

/** The pending writes of one task. They share a row, because LangGraph takes a task with any writes for finished. */
export interface TaskRow {
  readonly taskId: string
  readonly writes: readonly StoredWrite[]
}

export class Layout {
  readonly #prefix: Tuple

  constructor(prefix: Tuple) {
    this.#prefix = prefix
  }

  /** Returns a key, or with fewer names the prefix of several. */
  key(kind: (typeof ROW_KINDS)[number], ...names: readonly string[]): Tuple {
    return [...this.#prefix, kind, ...names.map(keyElement)]
  }

  checkpoint({ threadId, namespace, checkpointId }: CheckpointAddress): Tuple {
    // The id is never hashed, because it orders the checkpoints.
    return [...this.key('checkpoints', threadId, namespace), checkpointId]
  }

  /** The prefix of a checkpoint's pending writes. */
  writes({ threadId, namespace, checkpointId }: CheckpointAddress): Tuple {
    return this.key('writes', threadId, namespace, checkpointId)
  }

  task(address: CheckpointAddress, taskId: string): Tuple {
    return [...this.writes(address), keyElement(taskId)]
  }
}
