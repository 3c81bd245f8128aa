import { NO_VERSION, type NodeId } from '../../../common/base/ids.js'
import { PROBLEMS_MAX } from '../../../common/base/placement.js'
import type { Settings } from '../../kv/meta.js'
import type { NodePlacement, PlacementOperation } from '../../../common/protocol/placement.js'
import type { ConfigureRequest, PlacementRequest, Reply, ReplyError } from '../../../common/protocol/requests.js'
import { arrange, plan } from '../../placement/arrange.js'
import { explain, problemsOf, refusalOf } from '../../placement/explain.js'
import { isLeaving, type NodePicture, type Order, type Picture } from '../../placement/picture.js'
import { errorReply, failure, outcomeReply, type ProposalResult } from '../replies.js'
import type { Arranger } from './arranger.js'

export function placementReply(arranger: Arranger, self: NodeId, request: PlacementRequest): Reply {
  const { id, dryRun } = request
  const picture = arranger.picture()
  const asked = picture.ranges.find(({ range }) => range === request.explain)
  if (request.explain !== null && asked === undefined) {
    return errorReply(
      id,
      failure('INVALID_ARGUMENT', `placement knows no range ${request.explain}; \`holdfast range list\` lists them`),
    )
  }
  const { intents: _, domains: __, ...settings } = arranger.settings
  const isSteady =
    picture.open.length === 0 &&
    picture.ranges.every(({ bytes, isJoint, leader }) => bytes !== null && leader !== null && !isJoint)
  const report = {
    allocator: self,
    settings,
    balanced: isSteady && arrange(picture).length === 0,
    nodes: picture.nodes.map((node) => nodeRow(node, picture)),
    running: picture.open.map(orderRow),
    completed: arranger.orders.done.map(orderRow),
    planned: dryRun ? plan(picture).map(orderRow) : [],
    problems: problemsOf(picture).slice(0, PROBLEMS_MAX).map(({ range, why }) => ({ range, reason: why })),
  }
  const paused = settings.paused ? ['placement is paused: no order is given'] : []
  const explanation = asked === undefined ? [] : [...explain(picture, asked), ...paused]
  return { kind: 'placement', id, version: NO_VERSION, report, explanation }
}

function orderRow({ range, kind, from, to, bytes, rule, why: reason }: Order): PlacementOperation {
  return { range, kind, from, to, bytes, rule, reason }
}

function nodeRow({ node: id, health, intent: membership, domains: locality, busyPercent }: NodePicture, { ranges }: Picture): NodePlacement {
  const held = ranges.filter(({ voters }) => voters.includes(id))
  const led = held.filter(({ leader }) => leader === id)
  const bytes = held.reduce((sum, each) => sum + (each.bytes ?? 0), 0)
  const load = led.reduce((sum, each) => sum + each.load, 0)
  return { id, health, membership, locality, replicas: held.length, bytes, leaders: led.length, load, busyPercent }
}

export function configure(arranger: Arranger, request: ConfigureRequest, reply: (reply: Reply) => void): void {
  const { id } = request
  const settings = changed(arranger.settings, request)
  const refusal = refusalOfChange({ ...arranger.picture(), replicas: settings.replicas }, request)
  if (refusal !== null) return reply(errorReply(id, refusal))
  arranger.store(settings, (settled) => reply(configuredReply(id, settled)))
}

export function configuredReply(id: number, settled: ProposalResult): Reply {
  const isDone = settled.kind === 'written' || settled.kind === 'done'
  return isDone ? { kind: 'configured', id, version: NO_VERSION } : outcomeReply(id, settled, () => [])
}

function changed(settings: Settings, { replicas, deadAfterMs, paused, node }: ConfigureRequest): Settings {
  const { intents } = settings
  const stays = node === null || (node.membership === 'decommissioning' && intents[node.id] === 'decommissioned')
  return {
    ...settings,
    replicas: replicas ?? settings.replicas,
    deadAfterMs: deadAfterMs ?? settings.deadAfterMs,
    paused: paused ?? settings.paused,
    intents: stays ? intents : { ...intents, [node.id]: node.membership },
  }
}

function refusalOfChange(picture: Picture, { replicas, node: asked }: ConfigureRequest): ReplyError | null {
  const members = picture.nodes.filter((each) => !isLeaving(each)).map(({ node }) => node)
  if (replicas !== null && replicas > members.length) {
    return failure('PERMISSION_DENIED', `${replicas} replicas need as many nodes, and the cluster has ${members.length}`)
  }
  if (asked === null) return null
  const { id, membership } = asked
  const node = picture.nodes.find((each) => each.node === id)
  if (node === undefined)
    return failure('INVALID_ARGUMENT', `there is no node ${id}; expected one of ${members.join(', ')}`)
  if (membership === 'active' || membership === 'decommissioned' || membership === node.intent) return null
  if (isLeaving(node)) {
    return membership === 'decommissioning' ? null : failure('PERMISSION_DENIED', `node ${id} is decommissioned: cancel that first`)
  }
  const why = refusalOf(picture, node.node, membership)
  return why === null
    ? null
    : failure('PERMISSION_DENIED', `node ${id} can't ${membership === 'decommissioning' ? 'leave' : 'be drained'}: ${why}`)
}
