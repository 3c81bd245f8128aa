import { entity, type Run } from '../../../../../src/app/index.js'

/** Records exactly once what runs have done, which a step that may be repeated cannot. */
export const Ledger = entity(
  'ledger',
  {
    shards: 1,
    initialState: () => ({ entries: [] as unknown[] }),
    events: { added: (state, entries: unknown[]) => void state.entries.push(...entries) },
  },
  {
    commands: { add: (ctx, ...entries: unknown[]) => ctx.emit('added', entries) },
    views: { entries: (state) => state.entries },
  },
)

/** The data of the signals that a run shows as unread or discarded. */
export async function shownSignalsOf(run: Pick<Run, 'describe'>): Promise<unknown[]> {
  const { unreadSignals = [], discardedSignals } = await run.describe()
  return [...(discardedSignals?.last ?? []), ...unreadSignals].map(({ value }) => value)
}
