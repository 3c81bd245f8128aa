const subscriptions = new WeakMap<AbortSignal, { readonly callbacks: Set<() => void>; readonly listener: () => void }>()

/**
 * Calls `callback` when `signal` aborts, and returns a function that unsubscribes. As with `addEventListener`, nothing
 * happens if the signal has already aborted.
 *
 * Use this for every signal that comes from a user. All subscribers of a signal share one event listener, because Node
 * searches a signal's listeners whenever one is added or removed, and thousands of calls may share a signal. Even with
 * few subscribers, this is several times as fast as `events.addAbortListener`.
 */
export function onAbort(signal: AbortSignal | undefined, callback: () => void): () => void {
  if (signal === undefined) return () => {}
  const { callbacks, listener } = subscriptions.get(signal) ?? subscribe(signal)
  callbacks.add(callback)
  return () => {
    if (!callbacks.delete(callback) || callbacks.size > 0) return
    subscriptions.delete(signal)
    signal.removeEventListener('abort', listener)
  }
}

function subscribe(signal: AbortSignal) {
  const callbacks = new Set<() => void>()
  const listener = (): void => {
    for (const callback of callbacks) callback()
  }
  signal.addEventListener('abort', listener, { once: true })
  subscriptions.set(signal, { callbacks, listener })
  return { callbacks, listener }
}
