/** Stored bytes are not what was written: a checksum does not match, or data is missing. Such data is never served. */
export class CorruptionError extends Error {
  override readonly name = 'CorruptionError'
  /** The key of the corrupt record in the state store, or null if the corruption is not confined to one record. */
  readonly key: Uint8Array | null

  constructor(message: string, key: Uint8Array | null = null) {
    super(message)
    this.key = key
  }
}

/**
 * Stored bytes have a format that this binary does not know. This error stops the replica, because skipping the data
 * would make it diverge from the others.
 */
export class UnknownFormatError extends Error {
  override readonly name = 'UnknownFormatError'
}
