/** A promise that knows whether anybody has awaited it, or attached a handler. It is never an unhandled rejection. */
export class ObservedPromise<T> extends Promise<T> {
  isObserved = false

  static override get [Symbol.species](): PromiseConstructor {
    return Promise
  }

  static of<T>(promise: Promise<T>): ObservedPromise<T> {
    const result = new ObservedPromise<T>((resolve, reject) => void promise.then(resolve, reject))
    result.catch(() => {})
    result.isObserved = false
    return result
  }

  // biome-ignore lint/suspicious/noThenProperty: this is a promise, and `await` calls the method of a subclass.
  override then<A = T, B = never>(
    onFulfilled?: ((value: T) => A | PromiseLike<A>) | null,
    onRejected?: ((reason: unknown) => B | PromiseLike<B>) | null,
  ): Promise<A | B> {
    this.isObserved = true
    return super.then(onFulfilled, onRejected)
  }
}
