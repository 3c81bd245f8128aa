/**
 * Turns a client's request for a *list* into a query of an index. A list is the part of an index whose leading fields
 * equal a *prefix*, which the app may compute from the caller. HTTP routes and sockets share this (decision 0139).
 */

import { expectOptions, invalidArgument } from '../../../common/base/arguments.js'
import { HoldfastError } from '../../../common/base/errors.js'
import { signatureOf } from '../../model/entity/indexes/definition.js'
import { appLimits } from '../../model/entity/limits.js'
import { messageOf, RejectedError } from '../../model/entity/outcome.js'
import { cloneValue, encode, encodeChecked, expectSynchronous } from '../../model/entity/values.js'
import { viewKeyOf } from '../../runtime/base/view-key.js'
import type { WatchTarget } from '../../runtime/caller/view-poller.js'
import { listNotReadyError } from '../../runtime/host/lists/watched-page.js'
import type { Access, Action } from '../access.js'
import { callSynchronously } from '../hooks.js'
import { validateClientArguments } from '../inputs.js'
import type { OperationContext } from '../operations.js'
import { expectPrefix, type ListDefinition } from './definition.js'

/** One page of a list, which may be read or watched once `action` is authorized. */
interface PreparedList {
  readonly action: Action
  readonly target: WatchTarget
  read(): Promise<unknown>
}

/** Separates a list's own arguments from the `{ cursor }` that may follow them. */
export function splitListArguments(
  { name, schemas }: ListDefinition,
  all: unknown[],
): { args: unknown[]; cursor: string | null } {
  const [page = {}, ...extra] = all.slice(schemas.length)
  if (extra.length > 0 || page === null || Object.getPrototypeOf(page) !== Object.prototype)
    throw invalidArgument(`the arguments of ${name}`, all, `${schemas.length}, and then at most { cursor }`)
  expectOptions(page, { cursor: 'a string or null or undefined' })
  const { cursor = null } = page as { cursor?: string | null }
  return { args: all.slice(0, schemas.length), cursor }
}

export async function prepareList(
  { app, access }: OperationContext,
  list: ListDefinition,
  { args, cursor }: { args: unknown[]; cursor: string | null },
): Promise<PreparedList> {
  const { definition, index, name, limit, reverse } = list
  access.admitListPage(limit)
  const { input } = await validateClientArguments(access, list, args)
  const query = { prefix: prefixFor(access, list, input), limit, reverse, cursor }
  // A watch is sent to the host of an entity id, so we make one up from the query. All viewers of the same page get the
  // same id, so one host keeps that page up to date for all of them.
  const id = viewKeyOf({ view: index.name, args: encodeChecked('the query', query, appLimits) })
  return {
    action: { operation: 'list', id: '', name, input, isOfEntity: true, listPage: id },
    target: { type: definition.type, id, view: [index.name, signatureOf(index), query], isLive: false, isList: true },
    async read() {
      const page = await app
        .index(definition as unknown as string, index.name)
        .scanPage(query)
        .catch((error: HoldfastError) => {
          throw error.code === 'FAILED_PRECONDITION' ? listNotReadyError(definition.type) : error
        })
      access.chargeListBytes(encode(page).length)
      return page
    },
  }
}

function prefixFor(
  { shared, caller }: Access,
  { name, index, prefix }: ListDefinition,
  args: unknown[],
): readonly unknown[] {
  if (typeof prefix !== 'function') return prefix
  const description = `the prefix of the list ${name}`
  const context = {
    get caller(): string {
      if (caller === null) throw new HoldfastError('UNAUTHENTICATED', `the list ${name} depends on its caller; log in`)
      return caller
    },
  }
  try {
    return callSynchronously(shared, description, () => {
      const values = expectSynchronous('it', prefix(context, ...args))
      expectPrefix(index, values)
      // An expression such as `caller.split('@').slice(1)` must not open the whole index to a caller without a tenant.
      if (values.length === 0) throw invalidArgument('its result', values, 'a value; for all rows, write prefix: []')
      return cloneValue(values)
    })
  } catch (error) {
    if (error instanceof RejectedError || (error instanceof HoldfastError && error.code === 'UNAUTHENTICATED'))
      throw error
    throw new HoldfastError('COMMAND_FAILED', `${description} failed: ${messageOf(error)}`, { cause: error })
  }
}
