/** The reasons for rejecting a snapshot that its sender acts on. Nodes of earlier releases send the same texts. */
export const SNAPSHOT_REJECTION = {
  diskFull: "the receiver's disk is full",
  busy: 'the node is busy with other snapshots',
} as const
