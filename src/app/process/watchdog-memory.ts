/** The layout of the two arrays of shared memory in which the main thread tells the watchdog's thread what it is doing. */

/** The positions in `running`, which describes the current call of an entity's code. */
export const RUNNING = {
  /** Counts entries into and exits from an entity's code. It is odd during a call, and identifies that call. */
  counter: 0,
  /** An index into `entityTypes`. */
  entityType: 1,
  shardNumber: 2,
  /** Where the handler's name ends in `invocationBytes`, and its input starts. It is 0 if they are not known. */
  handlerEnd: 3,
  inputEnd: 4,
  /** 1 if a client may have chosen the input. */
  isFromClient: 5,
  /** The number of UTF-16 code units in the entity's id, which follow from `idStart` on. */
  idLength: 6,
  idStart: 7,
} as const

/** The positions in `pulse`. */
export const PULSE = {
  /** Increases for as long as the event loop is not blocked. */
  beats: 0,
  /** The number of asynchronous handlers, such as tasks and consumers, that have not finished. */
  openHandlers: 1,
} as const
