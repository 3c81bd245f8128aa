/** The socket requests that read or watch one page of a *list*, which is an exposed part of an index. */
import { HoldfastError } from '../../../common/base/errors.js'
import type { ListDefinition } from '../lists/definition.js'
import { prepareList, splitListArguments } from '../lists/operations.js'
import { argumentsOf, type OwnEndpoint } from './endpoint.js'
import type { SocketRequest } from './request.js'
import { sendChanges } from './watch.js'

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
 * An error ends the watch, whereas the server retries that of a view. So the client asks, and is charged, for each
 * read.
 */
async function serveWatch(request: SocketRequest, list: ListDefinition): Promise<never> {
  const { action, target } = await prepareList(request, list, splitListArguments(list, argumentsOf(request)))
  await request.authorizeStream(action)
  await sendChanges(request, target)
  throw new HoldfastError('UNAVAILABLE', 'the server is stopping; try again')
}
