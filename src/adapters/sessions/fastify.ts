/**
 * A store for `@fastify/session`. See {@link HoldfastStore}.
 *
 * @module holdfast/fastify-session
 */

import type { SessionStore } from '@fastify/session'
import type { Holdfast } from '../../client/index.js'
import { callBack } from './callback.js'
import type { HoldfastStoreOptions } from './options.js'
import { SessionRecords } from './records.js'

export type { HoldfastStoreOptions }

type Session = Parameters<SessionStore['set']>[1]

/**
 * Stores the sessions of `@fastify/session`, as its `store` option. A request that is still running cannot bring back a
 * destroyed session.
 *
 * @experimental
 */
export class HoldfastStore implements SessionStore {
  readonly #records: SessionRecords

  /** Creates a store. This sends no request, and the client stays yours to close. */
  constructor(db: Holdfast, options: HoldfastStoreOptions = {}) {
    this.#records = new SessionRecords(db, options)
  }

  /** Loads a session, or null if it has ended. */
  get(id: string, callback: (error: unknown, session?: Session | null) => void): void {
    callBack(this.#load(id), callback)
  }

  /** Saves a new session. */
  set(id: string, session: Session, callback: (error?: unknown) => void): void {
    callBack(this.#records.put(id, session), callback)
  }

  /**
   * Saves a session that was stored before. If the request has not modified it, it is only renewed. Fails with the code
   * `ENOENT` if the session has ended, or has been regenerated and so has another generation.
   */
  compareAndSet(id: string, generation: string, session: Session, callback: (error?: unknown) => void): void {
    callBack(this.#compareAndSet(id, generation, session), callback)
  }

  /** Ends a session. */
  destroy(id: string, callback: (error?: unknown) => void): void {
    callBack(this.#records.delete(id), callback)
  }

  async #load(id: string): Promise<Session | null> {
    const session = await this.#records.get(id)
    if (!session?.cookie.originalMaxAge) return session as Session | null
    // Fastify would only compare this expiry with its own clock, but the cluster's clock has already decided.
    return { ...session, cookie: { ...session.cookie, expires: null } } as Session
  }

  async #compareAndSet(id: string, generation: string, session: Session): Promise<void> {
    const { isModified } = session as { isModified?: () => boolean }
    const replacesData = generationOf(id, session) !== generation || isModified?.call(session) !== false
    const isExpected = (stored: object) => generationOf(id, stored) === generation
    if (await this.#records.update(id, session, { replacesData, isExpected })) return
    throw Object.assign(new Error('the session has ended or was regenerated'), { code: 'ENOENT' })
  }
}

function generationOf(id: string, session: object): string {
  const { __fastifySessionMetadata: metadata } = session as { __fastifySessionMetadata?: { generation?: string } }
  return metadata?.generation ?? id
}
