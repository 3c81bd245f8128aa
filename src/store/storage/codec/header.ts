import type { ByteReader, ByteWriter } from '../../../common/protocol/log/bytes.js'
import { UnknownFormatError } from '../../../common/protocol/log/errors.js'

/**
 * The format version of stored payloads. Each payload has a header of three bytes: format, required flags and optional
 * flags. One length-prefixed field follows for each optional flag that is set, lowest bit first. A reader fails on an
 * unknown required flag, and skips the fields of unknown optional flags.
 */
export const FORMAT = 1

/** Writes the format and the flags. No optional flags are defined yet. */
export function writePayloadHeader(writer: ByteWriter, requiredFlags: number): void {
  writer.uint8(FORMAT)
  writeFlags(writer, requiredFlags)
}

export function writeFlags(writer: ByteWriter, requiredFlags: number): void {
  writer.uint8(requiredFlags)
  writer.uint8(0)
}

export function readPayloadHeader(reader: ByteReader, subject: string, knownFlags: number): number {
  readFormat(reader, subject)
  return readFlags(reader, subject, knownFlags)
}

export function readFormat(reader: ByteReader, subject: string): void {
  const format = reader.uint8()
  if (format !== FORMAT)
    throw new UnknownFormatError(`${subject} has format ${format}, but this version of Holdfast reads format ${FORMAT}`)
}

/** Reads both flag bytes, skips any optional fields, and returns the required flags. */
export function readFlags(reader: ByteReader, subject: string, knownFlags: number): number {
  const required = reader.uint8()
  let optional = reader.uint8()
  if ((required & ~knownFlags) !== 0) {
    throw new UnknownFormatError(
      `${subject} has required flags 0x${required.toString(16)}, but only 0x${knownFlags.toString(16)} are supported`,
    )
  }
  // Skip one field per set bit. Each iteration clears the lowest one.
  for (; optional !== 0; optional &= optional - 1) reader.blobView()
  return required
}
