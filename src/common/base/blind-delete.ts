/**
 * Makes a delete in `db.batch` a `BlindDelete`. Only the hosts of apps use it. It is a symbol so that it is no option of
 * the public API, and a registered one because a host may be given a client from another copy of the package.
 */
export const BLIND = Symbol.for('holdfast.blindDelete')
