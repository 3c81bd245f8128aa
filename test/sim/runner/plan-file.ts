import { z } from 'zod'
import { formatArgument } from '../../../src/common/base/arguments.js'
import { checkLimits, LIMIT_NAMES, limits } from '../../../src/common/base/limits.js'
import { RARE_PATHS } from '../../../src/common/base/ports.js'
import { PHASES } from '../../../src/testing/simulator/faults/phases.js'
import {
  type Fault,
  type FaultAction,
  type FaultPlan,
  type FaultTarget,
  PARTITION_SHAPES,
} from '../../../src/testing/simulator/plans/fault-plan.js'
import { PLACEMENT_ACTIONS } from '../../../src/testing/simulator/plans/placement-actions.js'
import { simulatedLimits } from '../../../src/testing/simulator/plans/random-limits.js'

const FORMAT = 2

/** A run saved as a file, from which the same code can replay it. */
export interface PlanFile {
  /** Determines everything random that is not in the plan. */
  readonly seed: number
  readonly plan: FaultPlan
  /** For a regression plan, the bug that it once revealed. */
  readonly reason?: string
}

const nonNegativeInt = z.number().int().min(0).max(Number.MAX_SAFE_INTEGER)
const count = nonNegativeInt.min(1)
const ms = z.number().min(0).max(Number.MAX_SAFE_INTEGER)
const chance = z.number().min(0).lt(1)
const node = count
const target = z.union([node, z.literal('leader')], { error: "expected a node's number or 'leader'" })
const targets = z.array(target).min(1)

const direction = z.enum(['in', 'out'])
const quality = z.strictObject({
  delayMs: ms,
  jitterMs: ms,
  loss: chance,
  duplicate: chance,
  straggle: chance,
  straggleMs: ms,
})

const timing = {
  atMs: ms,
  forMs: ms,
  during: z.enum([...PHASES, 'merge']).exactOptional(),
  waitMs: ms.exactOptional(),
}

/** The schema of each fault kind. The `satisfies` clause makes a missing kind a compile error. */
const kinds = {
  crash: z.strictObject({ kind: z.literal('crash'), ...timing, targets }),
  kill: z.strictObject({ kind: z.literal('kill'), ...timing, targets }),
  off: z.strictObject({ kind: z.literal('off'), ...timing, target }),
  'crash after': z.strictObject({ kind: z.literal('crash after'), ...timing, target, operations: count }),
  'torn tail': z.strictObject({ kind: z.literal('torn tail'), ...timing, target }),
  pause: z.strictObject({ kind: z.literal('pause'), ...timing, targets, suspended: z.boolean() }),
  partition: z.strictObject({
    kind: z.literal('partition'),
    ...timing,
    shape: z.enum(PARTITION_SHAPES),
    targets,
    flapMs: ms.min(1).exactOptional(),
  }),
  'disk fault': z.strictObject({
    kind: z.literal('disk fault'),
    ...timing,
    mode: z.enum([
      'wiped',
      'state lost',
      'entry corrupt',
      'log corrupt',
      'record corrupt',
      'record hidden',
      'snapshot corrupt',
      'rolled back',
    ]),
    target,
    isEverywhere: z.literal(true).exactOptional(),
  }),
  full: z.strictObject({ kind: z.literal('full'), ...timing, target, reserveLeft: z.number().exactOptional() }),
  hang: z.strictObject({
    kind: z.literal('hang'),
    ...timing,
    target,
    part: z.enum(['all', 'state']).exactOptional(),
  }),
  fsync: z.strictObject({ kind: z.literal('fsync'), ...timing, target }),
  'logs swapped': z.strictObject({ kind: z.literal('logs swapped'), ...timing, target }),
  slow: z.strictObject({ kind: z.literal('slow'), ...timing, target, factor: z.number().min(1) }),
  drift: z.strictObject({ kind: z.literal('drift'), ...timing, target, rate: z.number().gt(-1) }),
  link: z.strictObject({ kind: z.literal('link'), ...timing, target, direction, quality }),
  clog: z.strictObject({ kind: z.literal('clog'), ...timing, target, direction }),
  connections: z.strictObject({
    kind: z.literal('connections'),
    ...timing,
    target,
    how: z.enum(['reset', 'half open']),
  }),
  'slow reader': z.strictObject({
    kind: z.literal('slow reader'),
    ...timing,
    target: z.union([target, z.literal('clients')]),
    everyMs: ms,
  }),
  transfer: z.strictObject({ kind: z.literal('transfer'), ...timing, target }),
  drain: z.strictObject({ kind: z.literal('drain'), ...timing, target }),
  placement: z.strictObject({ kind: z.literal('placement'), ...timing, target, action: z.enum(PLACEMENT_ACTIONS) }),
  clock: z.strictObject({ kind: z.literal('clock'), ...timing, target, byMs: z.number() }),
  links: z.strictObject({ kind: z.literal('links'), ...timing, quality }),
  split: z.strictObject({ kind: z.literal('split'), ...timing, key: z.string().min(1) }),
} satisfies { readonly [Kind in Fault['kind']]: z.ZodType<Fault & { readonly kind: Kind }> }

const fault = z.discriminatedUnion(
  'kind',
  Object.values(kinds) as [(typeof kinds)['crash'], ...(typeof kinds)[Fault['kind']][]],
  { error: `expected one of ${Object.keys(kinds).join(', ')}` },
)

const planSchema: z.ZodType<FaultPlan> = z
  .strictObject({
    nodes: count.max(9),
    replicas: count.exactOptional(),
    ranges: count,
    clients: nonNegativeInt,
    callers: count.exactOptional(),
    readers: nonNegativeInt.exactOptional(),
    watchers: nonNegativeInt.exactOptional(),
    backups: z.boolean().exactOptional(),
    merges: z.boolean().exactOptional(),
    outages: nonNegativeInt.exactOptional(),
    thinkMsMax: ms,
    registers: count.exactOptional(),
    paddingBytesMax: nonNegativeInt.exactOptional(),
    faults: z.array(fault),
    healedMs: ms,
    clockOffsetsMs: z.array(z.number()),
    syncMsMax: ms,
    quality,
    limits: z.partialRecord(z.enum(LIMIT_NAMES), nonNegativeInt).exactOptional(),
    rare: z.partialRecord(z.enum(RARE_PATHS), z.number().min(0).max(1)).exactOptional(),
  })
  .superRefine(({ faults, limits: overrides = {}, nodes }, context) => {
    try {
      checkLimits({ ...limits, ...simulatedLimits, ...overrides })
    } catch (error) {
      context.addIssue({ code: 'custom', path: ['limits'], message: (error as Error).message })
    }
    for (const [at, fault] of faults.entries()) {
      for (const faultTarget of targetsOf(fault)) {
        if (faultTarget === 'leader' || faultTarget <= nodes) continue
        context.addIssue({
          code: 'custom',
          path: ['faults', at],
          message: `there is no node ${faultTarget} of ${nodes}`,
        })
      }
    }
  })

const fileSchema = z.strictObject({
  format: z.literal(FORMAT),
  reason: z.string().exactOptional(),
  seed: nonNegativeInt,
  plan: planSchema,
})

function targetsOf(fault: FaultAction): readonly FaultTarget[] {
  if ('targets' in fault) return fault.targets
  return 'target' in fault && fault.target !== 'clients' ? [fault.target] : []
}

/** Serializes a run as the JSON text of a plan file. */
export function formatPlanFile({ seed, plan, reason }: PlanFile): string {
  const file = { format: FORMAT, ...(reason === undefined ? {} : { reason }), seed, plan }
  return `${JSON.stringify(file, null, 2)}\n`
}

/** Parses a plan file. If it is invalid, the error lists each bad field with its value and what was expected. */
export function parsePlanFile(text: string): PlanFile {
  const json = parseJson(text)
  const parsed = fileSchema.safeParse(json)
  if (parsed.success) {
    const { format: _, ...file } = parsed.data
    return file
  }
  throw new Error(`invalid plan file:\n  ${describeIssues(parsed.error, json).join('\n  ')}`)
}

function describeIssues({ issues }: z.ZodError, value: unknown): string[] {
  return issues.map(({ path, message }) => `${formatPath(path)}: ${message}, found ${formatValueAt(value, path)}`)
}

function parseJson(text: string): unknown {
  try {
    return JSON.parse(text)
  } catch (error) {
    throw new Error(`invalid plan file: ${(error as Error).message}`)
  }
}

/** Formats a path as in code, for example `plan.faults[2].targets[0]`. */
function formatPath(path: readonly PropertyKey[]): string {
  const text = path.map((step) => (typeof step === 'number' ? `[${step}]` : `.${String(step)}`)).join('')
  return text === '' ? 'the top level' : text.replace(/^\./, '')
}

function formatValueAt(json: unknown, path: readonly PropertyKey[]): string {
  const value = path.reduce<unknown>((from, step) => (from as Record<PropertyKey, unknown> | undefined)?.[step], json)
  return value === undefined ? 'nothing' : formatArgument(value)
}
