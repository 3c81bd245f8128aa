/**
 * React hooks for the client of `holdfast/browser`.
 *
 * @packageDocumentation
 */
import { useMemo, useSyncExternalStore } from 'react'
import { clientError, expectOnlyOptions } from './errors.js'
import type { Preloaded, ViewSelector, ViewState, ViewValue } from './types.js'
import { LOADING, storeOf, type ViewStore } from './view-store.js'

const NO_VIEW: ViewStore = {
  owner: LOADING,
  key: '',
  subscribe: () => () => {},
  getSnapshot: () => LOADING,
  isOfCaller: () => false,
}

/** The options of {@link useView}. */
export interface UseViewOptions<Value> {
  /**
   * The result of `preloadView`. Its value is rendered on the server, and with `isStale` in the page until the watch has
   * a value of its own. It is ignored for any other view, id or arguments, and if the page's caller has changed since it was read.
   */
  readonly preloaded?: Preloaded<Value> | undefined
}

/**
 * Watches a view while the component is mounted, and renders it again when the view changes. Components that watch the
 * same view share one watch, and neither argument needs to be memoized. On a server, it has only a `preloaded` value.
 * A list grows when its handle's `loadMore` is called with the same name and arguments.
 *
 * @param entity - The result of `client.entity` or `client.lists`, an entity's `live` for a live view, a run for a
 * published value, or null to watch nothing.
 * @param view - The name of the view, or an array of its name and its arguments.
 */
export function useView<Views, Name extends keyof Views & string>(
  entity: { readonly '~views'?: Views } | null | undefined,
  view: ViewSelector<NoInfer<Views>, Name>,
  options?: UseViewOptions<NoInfer<ViewValue<Views, Name>>>,
): ViewState<ViewValue<Views, Name>>
export function useView(
  entity: object | null | undefined,
  view: unknown,
  ...rest: [UseViewOptions<unknown>?]
): ViewState<unknown> {
  expectOnlyOptions('useView(entity, [view, ...args])', rest, 'preloaded')
  const preloaded = rest[0]?.preloaded
  if (preloaded !== undefined && typeof preloaded?.key !== 'string')
    throw clientError('INVALID_ARGUMENT', 'preloaded must be the whole result of `await preloadView(…)`')
  const latest = entity ? storeOf(entity, view) : NO_VIEW
  // Stores with the same owner and key are interchangeable, and a running watch needs no newer preloaded value.
  const store = useMemo(() => bind(latest, preloaded), [latest.owner, latest.key])
  return useSyncExternalStore(store.subscribe, store.getSnapshot, store.getServerSnapshot)
}

/** A server shares one client among all visitors. It never subscribes, so the preloaded value stays out of that client. */
function bind(store: ViewStore, preloaded: Preloaded<unknown> | undefined) {
  const initial = preloaded?.key === store.key ? { ...LOADING, value: preloaded.value } : LOADING
  const usable = () => (store.isOfCaller(preloaded?.readMs ?? 0) ? initial : LOADING)
  return {
    subscribe: (onChange: () => void) => store.subscribe(onChange, usable()),
    getSnapshot: () => store.getSnapshot() ?? usable(),
    getServerSnapshot: () => initial,
  }
}
