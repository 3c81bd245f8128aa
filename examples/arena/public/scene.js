export const COLORS = ['#38bdf8', '#fb7185', '#a3e635', '#e879f9', '#fb923c', '#818cf8']
const NIGHT = '#090d1a'
const TICK_MS = 50
/** The picture lags this far behind the newest value, so that there is a next position to move toward. */
const LAG_TICKS = 1.5
const TRAIL_TICKS = 6

/** Draws the values of the live view smoothly, at the screen's own rate. */
export class Scene {
  updatedMs = performance.now()
  #pen
  #player
  /** The latest values, oldest first. */
  #sights = []
  /** The tick that is on the screen, with a fraction. */
  #tick = 0
  #drawnMs = 0

  constructor(canvas, player) {
    this.#pen = canvas.getContext('2d')
    this.#player = player
  }

  get charge() {
    return this.#sights.at(-1)?.charge ?? 1
  }

  add(sight, isReset) {
    // After a crash the world may have gone back, so older values must not be mixed with this one.
    this.#sights = isReset ? [sight] : [...this.#sights.slice(-20), sight]
    this.updatedMs = performance.now()
  }

  draw(field, frameMs) {
    const pen = this.#pen
    const { canvas } = pen
    // Setting the size also clears the canvas.
    canvas.width = canvas.clientWidth * devicePixelRatio
    canvas.height = canvas.clientHeight * devicePixelRatio
    if (this.#sights.length === 0) return
    this.#advanceClock(frameMs)
    const runners = this.#runnersAt(this.#tick)
    const own = runners.find(({ name }) => name === this.#player)
    const zoom = Math.min(canvas.width * 1.2, canvas.height) / (2 * field.sight)
    pen.setTransform(zoom, 0, 0, zoom, canvas.width / 2 - zoom * own.x, canvas.height / 2 - zoom * own.y)

    drawFloor(pen, field)
    for (const gem of this.#sightAt(this.#tick).gems) drawGem(pen, gem, frameMs)
    const earlier = Array.from({ length: TRAIL_TICKS }, (_, age) => this.#runnersAt(this.#tick - age - 1)).flat()
    for (const runner of runners) drawTrail(pen, runner, earlier, field.runnerRadius)
    for (const runner of runners) drawRunner(pen, runner, field.runnerRadius)
    drawFog(pen, own, field)
  }

  /** Runs at the speed of the ticks, and drifts toward the intended lag, which evens out the network's jitter. */
  #advanceClock(frameMs) {
    const elapsedMs = frameMs - this.#drawnMs
    const newest = this.#sights.at(-1).tick
    const next = this.#tick + elapsedMs / TICK_MS
    const drift = (newest - LAG_TICKS - next) * Math.min(1, elapsedMs / 300)
    this.#tick = Math.max(this.#sights[0].tick, Math.min(newest, next + drift))
    this.#drawnMs = frameMs
  }

  #sightAt(tick) {
    return this.#sights.findLast((sight) => sight.tick <= tick) ?? this.#sights[0]
  }

  #runnersAt(tick) {
    const from = this.#sightAt(tick)
    const to = this.#sights.find((sight) => sight.tick > tick) ?? from
    const share = to.tick === from.tick ? 0 : (tick - from.tick) / (to.tick - from.tick)
    return from.runners.map((runner) => {
      const { x, y } = to.runners.find(({ seat }) => seat === runner.seat) ?? runner
      return { ...runner, x: runner.x + share * (x - runner.x), y: runner.y + share * (y - runner.y) }
    })
  }
}

function drawFloor(pen, { size, pillars, pillarRadius }) {
  pen.fillStyle = '#1c2848'
  pen.fillRect(0, 0, size, size)
  pen.fillStyle = '#27365e'
  for (let at = 60; at < size; at += 60) {
    pen.fillRect(at - 1, 0, 2, size)
    pen.fillRect(0, at - 1, size, 2)
  }
  Object.assign(pen, { strokeStyle: '#6d83d1', lineWidth: 6 })
  pen.strokeRect(-3, -3, size + 6, size + 6)
  for (const pillar of pillars) {
    disc(pen, pillar, pillarRadius, '#4c5f9e')
    disc(pen, pillar, pillarRadius - 5, '#111a33')
  }
}

function drawGem(pen, { x, y, points }, frameMs) {
  const [color, size] = points > 1 ? ['#fbbf24', 17] : ['#5eead4', 11]
  const middle = y + 2 * Math.sin(frameMs / 250 + x)
  glow(pen, { x, y: middle }, 2.6 * size, color)
  pen.fillStyle = color
  pen.fill(
    new Path2D(`M${x} ${middle - size} l${0.75 * size} ${size} L${x} ${middle + size} l${-0.75 * size} ${-size}`),
  )
  pen.fillStyle = '#fff8'
  pen.fill(new Path2D(`M${x} ${middle - size} v${size} h${-0.75 * size}`))
}

function drawTrail(pen, runner, earlier, radius) {
  Object.assign(pen, { strokeStyle: `${COLORS[runner.seat]}30`, lineWidth: 1.4 * radius })
  Object.assign(pen, { lineCap: 'round', lineJoin: 'round' })
  pen.beginPath()
  for (const { seat, x, y } of [runner, ...earlier]) if (seat === runner.seat) pen.lineTo(x, y)
  pen.stroke()
}

function drawRunner(pen, runner, radius) {
  const { name, seat, x, y, angle, isStunned } = runner
  const color = isStunned ? '#64748b' : COLORS[seat]
  glow(pen, runner, 2.4 * radius, color)
  disc(pen, runner, radius, color)
  for (const side of [-0.65, 0.65]) {
    const eye = { x: x + 11 * Math.cos(angle + side), y: y + 11 * Math.sin(angle + side) }
    disc(pen, eye, 6, '#fff')
    if (!isStunned) disc(pen, { x: eye.x + 2 * Math.cos(angle), y: eye.y + 2 * Math.sin(angle) }, 3, NIGHT)
  }
  Object.assign(pen, { fillStyle: '#e2e8f0', font: '600 14px system-ui, sans-serif', textAlign: 'center' })
  pen.fillText(name.split('#')[0], x, y - radius - 9)
}

/** The fog is only paint. The server has already left out what is under it. */
function drawFog(pen, { x, y }, { size, sight }) {
  pen.fillStyle = pen.createRadialGradient(x, y, 0.65 * sight, x, y, sight)
  pen.fillStyle.addColorStop(0, `${NIGHT}00`)
  pen.fillStyle.addColorStop(1, `${NIGHT}d0`)
  pen.fillRect(-6, -6, size + 12, size + 12)
}

function glow(pen, center, radius, color) {
  const gradient = pen.createRadialGradient(center.x, center.y, 0, center.x, center.y, radius)
  gradient.addColorStop(0, `${color}66`)
  gradient.addColorStop(1, `${color}00`)
  disc(pen, center, radius, gradient)
}

function disc(pen, { x, y }, radius, fillStyle) {
  pen.fillStyle = fillStyle
  pen.beginPath()
  pen.arc(x, y, radius, 0, 2 * Math.PI)
  pen.fill()
}
