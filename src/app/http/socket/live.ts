/** Serves the `input` request of a socket. `session.presence` carries the input to the entity. */
import { onAbort } from '../../../common/base/abort.js'
import { HoldfastError } from '../../../common/base/errors.js'
import { type EntityDefinition, expectId } from '../../model/entity/definition.js'
import { encodeInput } from '../../model/entity/live/inputs.js'
import type { EntityAddress } from '../../runtime/base/messages.js'
import { callSynchronously } from '../hooks.js'
import { valueFromClient } from '../request.js'
import type { SocketRequest } from './request.js'
import { toWireError } from './wire-error.js'

/**
 * Holds a caller's input for as long as the request is open. The client changes it with `set` messages, which need no
 * authorization of their own. The server answers the first value, and any invalid one, with an error or null.
 */
export async function serveInput(request: SocketRequest, definition: EntityDefinition): Promise<void> {
  const { access, session, signal } = request
  const address = addressOf(request)
  if (access.caller === null) {
    const advice = "the server's authenticate must return a name, and after a login the page must call reconnect()"
    throw new HoldfastError('PERMISSION_DENIED', `an anonymous caller cannot set an input; ${advice}`)
  }
  await request.authorizeStream({ operation: 'input', id: address.id, isOfEntity: true })
  if (signal.aborted) return
  onAbort(signal, () => session.presence.setInput(address, null))
  let isFirst = true
  for (let next = await request.nextBody(); next !== null; next = await request.nextBody()) {
    await access.expectValid()
    if (signal.aborted) return
    const { input, error } = checkInput(request, definition, next.body)
    session.presence.setInput(address, input)
    if (isFirst || error !== null) request.push({ body: error })
    isFirst = false
  }
}

/**
 * Validates and encodes an input. An invalid value also removes the previous input. A reconnect would have the same
 * effect, because the client resends only its latest value.
 */
function checkInput({ access: { shared } }: SocketRequest, definition: EntityDefinition, body: unknown) {
  try {
    const input = callSynchronously(shared, 'a schema', () => encodeInput(definition, valueFromClient(body)))
    return { input, error: null }
  } catch (error) {
    return { input: null, error: toWireError(shared, error) }
  }
}

function addressOf({ message: { type, id } }: SocketRequest): EntityAddress {
  expectId('the id', id)
  return { type, id: id! }
}
