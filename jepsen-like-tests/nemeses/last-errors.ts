/** For each fault, the last errors with which a node may end. If LevelDB can't open a database it does not say why. */
export const lastErrors = {
  /** Every fsync fails. */
  eio: /\bEIO\b|Input\/output error|Database failed to open/,
  /** There is no memory for the disk's data. This is reported as one of several errors. */
  lost: /\b(EIO|ENOSPC)\b|Input\/output error|no space (is )?left on (the )?device|Database failed to open/i,
  /** A node writes at every start. */
  full: /\(DISK_FULL\)$/,
  /** A refused start, or damage found later. SIGBUS: a table that is mapped into memory was truncated. */
  rot: /damaged|node rejoin|corrupt|checksum|another version|completed writes are missing|Database failed to open|^SIGBUS$/i,
}
