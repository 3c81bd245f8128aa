/** Why a receiver rejects a snapshot. The sender compares these texts, so they must stay those of earlier releases. */
export const SNAPSHOT_REJECTION = {
  diskFull: "the receiver's disk is full",
  busy: 'the node is busy with other snapshots',
} as const
