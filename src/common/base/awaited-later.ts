/** Marks a promise as handled, so that its rejection does not end the process if nobody comes to await it. */
export function awaitedLater<T>(promise: Promise<T>): Promise<T> {
  promise.catch(() => {})
  return promise
}
