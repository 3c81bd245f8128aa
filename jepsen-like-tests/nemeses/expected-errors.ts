/**
 * The fatal errors that each fault may legitimately cause. A node that exits with any other error is a violation.
 * "Database failed to open" appears in several patterns because that LevelDB error does not include its cause.
 */
export const expectedErrors = {
  /** Every fsync fails. */
  eio: /\bEIO\b|Input\/output error|Database failed to open/,
  /** Writeback fails because the disk's backing store is full. The kernel reports that as EIO or ENOSPC. */
  lost: /\b(EIO|ENOSPC)\b|Input\/output error|no space (is )?left on (the )?device|Database failed to open/i,
  /** A node cannot start on a full disk, because it writes at every start. */
  full: /\(DISK_FULL\)$/,
  /** Corruption is found at startup or later. SIGBUS means that a memory-mapped table was truncated. */
  corruption:
    /node rejoin|corrupt|checksum|another version|completed writes are missing|Database failed to open|^SIGBUS$/i,
}
