/** What the React hook needs from the client. It is separate, so that the hook's bundle does not contain the client. */
import type { ViewState } from './types.js'

/** The key of the method by which a handle returns a `ViewStore`. A name could collide with that of a command. */
export const STORE_OF = Symbol.for('holdfast.viewStore')

export const LOADING: ViewState<never> = { value: undefined, error: undefined, isStale: true }

/** A view in the form that `useSyncExternalStore` takes. Two stores with the same owner and key are interchangeable. */
export interface ViewStore {
  readonly owner: object
  /** The fields of the watch's request, as JSON. */
  readonly key: string
  /** A watch that has no value or error yet takes the state `initial`. */
  subscribe(onChange: () => void, initial: ViewState<unknown>): () => void
  /** Returns undefined while nobody subscribes. */
  getSnapshot(): ViewState<unknown> | undefined
  /** Whether the page still has the user that it had at this time of the cluster. */
  isOfCaller(readMs: number): boolean
}

export function storeOf(handle: object, view: unknown): ViewStore {
  return (handle as { [STORE_OF](view: unknown): ViewStore })[STORE_OF](view)
}
