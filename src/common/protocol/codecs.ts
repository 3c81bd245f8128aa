import { UnknownFormatError } from './log/errors.js'
import { WireError } from './wire/reader.js'

/** The encoding of a value's bytes; stored with the value. */
export type Codec = 'bytes' | 'utf8' | 'json' | 'msgpack'
/** The codecs, indexed by their numbers on the wire and on disk. The order must never change. */
export const codecs: readonly Codec[] = ['bytes', 'utf8', 'json', 'msgpack']
const numbers: Readonly<Record<Codec, number>> = { bytes: 0, utf8: 1, json: 2, msgpack: 3 }

export function codecNumber(codec: Codec): number {
  return numbers[codec]
}

/** Converts a codec number received over the network. Throws WireError if it is unknown. */
export function codecOf(number: number): Codec {
  const codec = codecs[number]
  if (codec === undefined) throw new WireError(`codec ${number} is not known, expected 0 to ${codecs.length - 1}`)
  return codec
}

/** Converts a codec number read from disk. Throws UnknownFormatError if it is unknown. */
export function storedCodecOf(number: number): Codec {
  const codec = codecs[number]
  if (codec === undefined) throw new UnknownFormatError(`a value with codec ${number}`)
  return codec
}
