import type { ByteReader, ByteWriter } from '../../../common/protocol/log/bytes.js'
import { UnknownFormatError } from '../../../common/protocol/log/errors.js'

/**
 * The start of every stored payload: format (one byte), required flags (one byte), optional flags (one byte), then one
 * field (length and bytes) for each optional flag that is set, lowest bit first. A reader stops at an unknown required
 * flag, and skips the fields of unknown optional flags.
 */
export const FORMAT = 1

/** No optional flags are in use yet. */
export function writeHead(writer: ByteWriter, requiredFlags: number): void {
  writer.uint8(FORMAT)
  writeFlags(writer, requiredFlags)
}

export function writeFlags(writer: ByteWriter, requiredFlags: number): void {
  writer.uint8(requiredFlags)
  writer.uint8(0)
}

export function readHead(reader: ByteReader, what: string, knownFlags: number): number {
  readFormat(reader, what)
  return readFlags(reader, what, knownFlags)
}

export function readFormat(reader: ByteReader, what: string): void {
  const format = reader.uint8()
  if (format !== FORMAT)
    throw new UnknownFormatError(`${what} of format ${format}, this program reads format ${FORMAT}`)
}

/** Returns the required flags. */
export function readFlags(reader: ByteReader, what: string, knownFlags: number): number {
  const required = reader.uint8()
  let optional = reader.uint8()
  if ((required & ~knownFlags) !== 0) {
    throw new UnknownFormatError(
      `${what} with required flags 0x${required.toString(16)}, known are 0x${knownFlags.toString(16)}`,
    )
  }
  for (; optional !== 0; optional &= optional - 1) reader.blobView()
  return required
}
