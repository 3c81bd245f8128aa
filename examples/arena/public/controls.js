const AXES = { left: 'KeyA ArrowLeft', right: 'KeyD ArrowRight', up: 'KeyW ArrowUp', down: 'KeyS ArrowDown' }
/** A drag of this many pixels is full speed. */
const STICK = 40

/** Calls `onInput` whenever the keys or a drag change what the player holds down. Returns a function that stops. */
export function listenToControls(surface, dashButton, onInput) {
  const stopping = new AbortController()
  const keys = new Set()
  let drag = null
  let dashes = 0

  const isHeld = (axis) => Number(AXES[axis].split(' ').some((code) => keys.has(code)))
  const tilt = (pixels) => Math.round((100 * pixels) / Math.max(STICK, Math.hypot(drag.x, drag.y))) / 100
  const direction = () => {
    if (drag !== null) return { x: tilt(drag.x), y: tilt(drag.y) }
    return { x: isHeld('right') - isHeld('left'), y: isHeld('down') - isHeld('up') }
  }
  const on = (target, type, handle) => {
    const listener = (event) => {
      handle(event)
      onInput({ ...direction(), dashes })
    }
    target.addEventListener(type, listener, { signal: stopping.signal })
  }

  on(window, 'keydown', ({ code, repeat }) => {
    keys.add(code)
    if (code === 'Space' && !repeat) dashes++
  })
  on(window, 'keyup', ({ code }) => keys.delete(code))
  // A window that loses the focus never hears that its keys were released.
  on(window, 'blur', () => keys.clear())
  on(dashButton, 'pointerdown', () => dashes++)
  on(surface, 'pointerdown', ({ pointerId, clientX, clientY }) => {
    surface.setPointerCapture(pointerId)
    drag ??= { pointerId, clientX, clientY, x: 0, y: 0 }
  })
  on(surface, 'pointermove', ({ pointerId, clientX, clientY }) => {
    if (pointerId === drag?.pointerId) Object.assign(drag, { x: clientX - drag.clientX, y: clientY - drag.clientY })
  })
  on(surface, 'lostpointercapture', ({ pointerId }) => {
    if (pointerId === drag?.pointerId) drag = null
  })
  return () => stopping.abort()
}
