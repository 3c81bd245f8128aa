breaks: a waiting caller keeps rewriting the wake key
standsFor: requests that time out while an app scales down (knative/serving#2078)
killedBy:
  test: test/app/runtime/routing/waker
  title: a waiting caller rewrites the wake key once a second
edits:
  - file: src/app/runtime/routing/waker.ts
    text: |-
      if (nowMs >= this.#nextWakeMs) {
    replacement: |-
      if (nowMs < this.#nextWakeMs) this.#nextWakeMs = nowMs + WAKE_INTERVAL_MS
          if (nowMs >= this.#nextWakeMs) {
