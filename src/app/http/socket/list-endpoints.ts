/** The socket requests that read or watch one page of a *list*, which is an exposed part of an index. */
import { HoldfastError } from '../../../common/base/errors.js'
import type { ListDefinition } from '../lists/definition.js'
import { prepareList, splitListArguments } from '../lists/operations.js'
import { argumentsOf, type OwnEndpoint } from './endpoint.js'
import type { SocketRequest } from './request.js'
import { sendChanges } from './watch.js'

/**
 * Returns the two endpoints of a list. An `OwnEndpoint` has only the fields that differ from endpoint to endpoint. The
 * caller adds the entity type and the access rules, which they share.
 */
export function listEndpoints(list: ListDefinition): OwnEndpoint[] {
  const { name } = list
  return [
    { op: 'queryList', name, permission: 'view', serve: (request) => serveQuery(request, list) },
    { op: 'watchList', name, permission: 'view', serve: (request) => serveWatch(request, list) },
  ]
}

async function serveQuery(request: SocketRequest, list: ListDefinition): Promise<unknown> {
  const { action, read } = await prepareList(request, list, splitListArguments(list, argumentsOf(request)))
  await request.access.authorize(action)
  return read()
}

/**
 * Sends the page, and then each change of it. Any error ends the watch. The server does not retry it, as it would for a
 * view, because each retry reads the store. The client must send a new request instead, which counts toward its quota.
 */
async function serveWatch(request: SocketRequest, list: ListDefinition): Promise<never> {
  const { action, target } = await prepareList(request, list, splitListArguments(list, argumentsOf(request)))
  await request.authorizeStream(action)
  await sendChanges(request, target)
  // A watch has no last value. If `sendChanges` returns while the client is still listening, the app is closing.
  throw new HoldfastError('UNAVAILABLE', 'the server is stopping; try again')
}
