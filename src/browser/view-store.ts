/** What the React hook needs from the client. It is separate, so that the hook's bundle does not contain the client. */
import type { ViewState } from './types.js'

/** The key of the method by which a handle returns a `ViewStore`. A name could collide with that of a command. */
export const STORE_OF = Symbol.for('holdfast.viewStore')

export const LOADING: ViewState<never> = { value: undefined, error: undefined, isStale: true }

/** A view in the form that `useSyncExternalStore` takes. Two stores with the same owner and key are interchangeable. */
export interface ViewStore {
  readonly owner: object
  readonly key: string
  subscribe(onChange: () => void): () => void
  getSnapshot(): ViewState<unknown>
}
