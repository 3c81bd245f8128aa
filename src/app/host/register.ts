import { HoldfastError } from '../../common/base/errors.js'
import { isConsumer } from '../consumer/consumer.js'
import type { Definition } from '../entity/definition.js'
import { type KindRow, keys, type RestoredRow } from '../entity/rows.js'
import { writeOrigins } from './consumers/source.js'
import type { AppPorts } from './ports.js'

/**
 * Compares a definition with what is stored about its kind, and stores it if it is the first of its shape.
 * @throws HoldfastError INVALID_ARGUMENT, if the kind exists as something else, or with another number of groups.
 */
export async function registerKind(ports: AppPorts, app: string, definition: Definition): Promise<void> {
  const { type, kind, groups, shape } = definition
  const source = isConsumer(definition) && { source: definition.source.kind }
  const key = keys.kinds(app, kind)
  const own: KindRow = { type, ...source, groups, shape, parts: type === 'entity' ? partsOf(definition) : [] }
  const entry = await ports.db.getEntry<KindRow>(key)
  const stored = entry?.value ?? { ...own, shape: 0 }
  if (stored.type !== type || stored.source !== own.source) {
    const what = (row: KindRow) => (row.source === undefined ? row.type : `${row.type} of ${row.source}`)
    const problem = `${kind} of the app ${app} is stored as ${what(stored)}, not as ${what(own)}`
    throw new HoldfastError('INVALID_ARGUMENT', `${problem}; give it another name`)
  }
  if (stored.groups !== groups) {
    const advice = `say ${source ? 'partitions' : 'groups'}: ${stored.groups}, or give the app or the kind another name`
    const problem = `${kind} of the app ${app} is stored in ${stored.groups} groups, not ${groups}`
    throw new HoldfastError('INVALID_ARGUMENT', `${problem}; ${advice}`)
  }
  const added = own.parts.filter((part) => !stored.parts.includes(part))
  if (stored.shape === shape && added.length > 0) {
    const advice = `say shape: ${shape + 1}, and give stored states their new fields with from: { ${shape}: (old) => … }`
    ports.logger.log('warn', `${kind} has a new ${added.join(', ')}, but still shape ${shape}; ${advice}`)
  }
  if (isConsumer(definition)) await registerKind(ports, app, definition.source)
  if (stored.shape >= shape) return
  if (isConsumer(definition) && definition.isFromNow) await writeOrigins(ports.db, app, definition)
  try {
    await ports.db.put(key, own, { ifVersion: entry?.version ?? 0, codec: 'msgpack' })
  } catch (error) {
    if (!(error instanceof HoldfastError) || error.code !== 'CONDITION_FAILED') throw error
    await registerKind(ports, app, definition)
  }
}

/** @throws HoldfastError PERMISSION_DENIED, if the app comes from a backup and nobody has said that it may go on here. */
export async function refuseRestored({ db }: AppPorts, app: string): Promise<void> {
  const restored = await db.get<RestoredRow>(keys.restored(app))
  if (restored === undefined) return
  const what = `the app ${app} was restored from cluster ${restored.cluster} as of ${new Date(restored.atMs).toISOString()}`
  const why = 'a host would run its timers, messages, tasks and consumers, which that cluster may run too'
  throw new HoldfastError('PERMISSION_DENIED', `${what}, and ${why}. If that is meant: \`holdfast resume ${app}\``)
}

function partsOf({ initial, events, timers }: Definition): string[] {
  const named = (what: string, names: Iterable<string>) => [...names].map((name) => `${what} ${name}`)
  const parts = [...named('event', events.keys()), ...named('timer', timers.keys())]
  try {
    return [...named('field', Object.keys(initial('0') as object)), ...parts]
  } catch {
    // It takes only ids of a certain form.
    return parts
  }
}
