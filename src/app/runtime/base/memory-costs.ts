const KiB = 1024

/**
 * The live memory that each thing in a host takes, in bytes and apart from the user's data in it.
 * test/app/process/memory-costs.full.test.ts compares these estimates with a measured heap.
 */
export const MEMORY_COSTS = {
  entity: 2.5 * KiB,
  /** What a loaded run takes in addition to `entity`. */
  run: 3.5 * KiB,
  timer: 256,
  /** An undelivered message. */
  message: 512,
  /** What a sender keeps for each receiver of its undelivered messages, including a request in flight. */
  receiver: 2 * KiB,
  /** An alarm of an entity that is not in memory. */
  alarm: 640,
  /** What objects take for each byte of their encoding, beyond that byte. */
  perDecodedByte: 2,
  /** A task that waits for a slot, and whose run is not in memory. Half of this is for a fairness key of its own. */
  queuedTask: 1.5 * KiB,
  /** A workflow function that has been called, and has not returned. */
  execution: 16 * KiB,
  /** What a function takes in addition to `execution` while it has a job. */
  functionJob: 4 * KiB,
  /** A running attempt of a task or an inline step. */
  attempt: 9 * KiB,
  /** A job holds its arguments both encoded and decoded. */
  perArgumentByte: 4,
  /** A function also holds its input as it was before the function could change it, for a replay. */
  perInputByte: 3,
  /** A call or query that this process has made, and that has not been answered. */
  outgoingCall: 1.25 * KiB,
} as const
