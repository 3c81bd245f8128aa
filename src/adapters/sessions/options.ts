import type { Duration, TupleElement } from '../../client/index.js'

/** Options of a session store. @experimental */
export interface HoldfastStoreOptions {
  /**
   * The prefix of all sessions. It must hold nothing else.
   *
   * @defaultValue `['sessions']`
   */
  readonly prefix?: readonly TupleElement[] | undefined
  /**
   * How long a session whose cookie has no expiry is kept after it was last saved or renewed. It needs a unit, as in `'12h'`.
   * All other sessions expire with their cookie.
   *
   * @defaultValue `'1d'`
   */
  readonly ttl?: Exclude<Duration, number> | undefined
}
