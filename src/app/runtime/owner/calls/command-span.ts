import { INTERNAL_CALLER } from '../../../model/entity/definition.js'
import type { Call } from '../../../model/entity/machine.js'
import type { EntityKey } from '../../../model/entity/rows.js'
import type { Span, Tracer } from '../../base/tracing.js'

/** Starts the span for one execution of a command, which lasts until its commit. A deduplicated retry has none. */
export function startCommandSpan(tracer: Tracer, { shard: { type }, id }: EntityKey, call: Call): Span {
  // The caller of a message is the sending entity, as `type/id`. No user's name has a slash.
  const isMessage = call.caller !== INTERNAL_CALLER && call.caller?.includes('/')
  return tracer.startSpan(`${isMessage ? 'message' : 'command'} ${type}.${call.name}`, {
    kind: isMessage ? 'CONSUMER' : 'SERVER',
    parent: call.traceparent,
    attributes: { 'holdfast.type': type, 'holdfast.id': id },
  })
}
