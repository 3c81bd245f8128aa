/**
 * React hooks for the client of `holdfast/browser`.
 *
 * @packageDocumentation
 */
import { useMemo, useSyncExternalStore } from 'react'
import { expectOnlyOptions } from './errors.js'
import type { ViewSelector, ViewState, ViewValue } from './types.js'
import { LOADING, STORE_OF, type ViewStore } from './view-store.js'

const NO_VIEW: ViewStore = { owner: LOADING, key: '', subscribe: () => () => {}, getSnapshot: () => LOADING }

/**
 * Watches a view while the component is mounted, and renders it again when the view changes. Components that watch the
 * same view share one watch, and neither argument needs to be memoized. On the server, the view has no value.
 *
 * @param entity - The result of `client.entity` or `client.lists`, an entity's `live` for a live view, a run for a
 * published value, or null to watch nothing.
 * @param view - The name of the view, or an array of its name and its arguments.
 */
export function useView<Views, Name extends keyof Views & string>(
  entity: { readonly '~views'?: Views } | null | undefined,
  view: ViewSelector<NoInfer<Views>, Name>,
): ViewState<ViewValue<Views, Name>>
export function useView(entity: object | null | undefined, view: unknown, ...extra: unknown[]): ViewState<unknown> {
  expectOnlyOptions('useView(entity, [view, ...args])', extra)
  const latest = entity ? (entity as { [STORE_OF](view: unknown): ViewStore })[STORE_OF](view) : NO_VIEW
  // Stores with the same owner and key are interchangeable.
  const { subscribe, getSnapshot } = useMemo(() => latest, [latest.owner, latest.key])
  return useSyncExternalStore(subscribe, getSnapshot, NO_VIEW.getSnapshot)
}
