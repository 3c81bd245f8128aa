import type { EntityResults } from '../../app/entities.js'
import type { StateSizeResults } from '../../app/state-size.js'
import type { FailoverResults } from '../../cluster/failover.js'
import type { RangeResults } from '../../cluster/ranges.js'
import type { StoreResults } from '../../main.js'
import type { LargeResults } from '../../store/large.js'
import type { SlowDiskResults } from '../../store/slow-disk.js'
import type { TransactionResults } from '../../store/transactions.js'
import type { RoomsSummary } from '../realtime/report.js'
import type { ScaleResults } from '../scale/results.js'
import type { WebhookResults } from '../webhooks/results.js'
import type { FunctionResults } from '../workflows/comparison.js'

/** A part is one run of a benchmark. This is what each of them passes to `sendResults`. */
export interface PartResults {
  readonly store: StoreResults
  readonly 'slow-disk': SlowDiskResults
  readonly transactions: TransactionResults
  readonly entities: EntityResults
  readonly 'state-size': StateSizeResults
  readonly functions: FunctionResults
  readonly rooms: readonly RoomsSummary[]
  readonly failover: FailoverResults
  readonly large: LargeResults
  readonly ranges: RangeResults
  readonly scale: ScaleResults
  readonly webhooks: WebhookResults
}

export type PartName = keyof PartResults

export const HEADLINE_PARTS = [
  'store',
  'slow-disk',
  'transactions',
  'entities',
  'state-size',
  'functions',
  'rooms',
  'failover',
] as const
/** Each of these takes several minutes, and has its own section on the page. */
export const FURTHER_PARTS = ['large', 'ranges', 'scale', 'webhooks'] as const
export const PART_NAMES: readonly PartName[] = [...HEADLINE_PARTS, ...FURTHER_PARTS]

export interface Invocation {
  /** Its path in bench/, without the extension. The last part is its subcommand of `npm run bench`. */
  readonly program: string
  readonly options: string
}

/** Returns how a part is measured. `stores` are the systems that puts and gets are compared with. */
export function invocationOf(part: PartName, rounds: number, stores: readonly string[]): Invocation {
  // An odd number has a true median.
  const shortRounds = 2 * rounds + 1
  const systems = ['holdfast', ...stores].join()
  return {
    store: { program: 'main', options: `--systems ${systems} --rounds ${rounds} --seconds 2` },
    'slow-disk': { program: 'store/slow-disk', options: `--systems ${systems} --delay 1 --rounds ${shortRounds}` },
    transactions: { program: 'store/transactions', options: `--baseline none --rounds ${shortRounds}` },
    entities: { program: 'app/entities', options: `--entities 0 --indexed 0 --rounds ${rounds}` },
    'state-size': { program: 'app/state-size', options: `--rounds ${shortRounds}` },
    functions: { program: 'app/workflows', options: `--only functions --steps 0 --rounds ${shortRounds} --seconds 1` },
    rooms: { program: 'app/realtime', options: '--sockets 0' },
    failover: { program: 'cluster/failover', options: `--faults kill,pause,kill-all --rounds ${shortRounds}` },
    large: { program: 'store/large', options: '--rows 630000 --cache 128' },
    ranges: { program: 'cluster/ranges', options: '--ranges 10000' },
    scale: { program: 'cluster/scale', options: '--quota 15 --ranges 36' },
    webhooks: { program: 'app/webhooks', options: `--rounds ${shortRounds}` },
  }[part]
}
