import { limits } from '../../base/limits.js'
import { Reader } from './reader.js'
import type { MessageCodec } from './runtime.js'
import { Writer } from './writer.js'

/** All encoders share this writer. They are synchronous, so they never overlap. */
const scratch = new Writer()

/** Encodes one message, whose fields `write` writes. */
export function encode(write: (writer: Writer) => void): Buffer {
  scratch.reset()
  write(scratch)
  return scratch.take()
}

/**
 * Encodes items into frames of at most limits.frameBytesMax; a larger item gets a frame of its own. Every frame begins
 * with `header`. `write` may replace an item by rewinding to the position where it began. It can be called twice for
 * one item, so it must have no other effects.
 */
export function encodeFrames<Item>(
  items: readonly Item[],
  write: (writer: Writer, item: Item) => void,
  header?: (writer: Writer) => void,
): Buffer[] {
  const frames: Buffer[] = []
  scratch.reset()
  header?.(scratch)
  const empty = scratch.length
  for (const item of items) {
    const before = scratch.length
    write(scratch, item)
    if (scratch.length <= limits.frameBytesMax || before === empty) continue
    // The item does not fit. Remove it, finish this frame, and write the item again at the start of the next.
    scratch.rewind(before)
    frames.push(scratch.take())
    header?.(scratch)
    write(scratch, item)
  }
  if (scratch.length > empty) frames.push(scratch.take())
  return frames
}

/** Encodes one message with a generated codec. */
export function encodeMessage<Message>(codec: MessageCodec<Message>, message: NoInfer<Message>): Buffer {
  return encode((writer) => codec.write(writer, message))
}

/** Decodes one message with a generated codec. Throws WireError if it is malformed or invalid. */
export function decodeMessage<Message>(codec: MessageCodec<Message>, bytes: Uint8Array): Message {
  return codec.read(new Reader(bytes))
}
