/** Stored bytes are not what was written: a checksum does not match, or data is missing. Such data is never served. */
export class CorruptionError extends Error {
  override readonly name = 'CorruptionError'
  /** Key of the damaged record in the state database; null: not a single record. */
  readonly key: Uint8Array | null

  constructor(message: string, key: Uint8Array | null = null) {
    super(message)
    this.key = key
  }
}

/**
 * Stored bytes have a format that this program does not know. Stops the replica: skipping them would make it diverge.
 */
export class UnknownFormatError extends Error {
  override readonly name = 'UnknownFormatError'
}
