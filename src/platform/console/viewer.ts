import { connectionOf } from '../../client/connections.js'
import type { Holdfast } from '../../client/types.js'
import { Permissions } from '../../common/access/permissions.js'
import { HoldfastError } from '../../common/base/errors.js'
import { unlessUnanswered } from './outage.js'

/** The user for whom a page is rendered. Without TLS there are no users, and the name is null. */
export interface Viewer {
  readonly name: string | null
  readonly permissions: Permissions
}

export const ANYBODY: Viewer = { name: null, permissions: Permissions.UNLIMITED }

/** The overview must open during an outage, so earlier permissions stand in while no node can confirm them. */
const lastKnown = new WeakMap<Holdfast, Viewer>()
const REFRESH_WAIT_MS = 1_000

/** @throws HoldfastError `UNAUTHENTICATED` if the client's credentials are wrong, or no longer valid. */
export async function readViewer(db: Holdfast): Promise<Viewer> {
  if (connectionOf(db).credentials.certs === undefined) return ANYBODY
  const known = lastKnown.get(db)
  try {
    const { user, permissions } = await unlessUnanswered(db.auth.whoAmI(), known && REFRESH_WAIT_MS)
    const viewer = { name: user, permissions: Permissions.reported(permissions) }
    lastKnown.set(db, viewer)
    return viewer
  } catch (error) {
    if (known === undefined || (error instanceof HoldfastError && error.code === 'UNAUTHENTICATED')) throw error
    return known
  }
}
