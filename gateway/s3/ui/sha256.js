// SHA-256 (FIPS 180-4) and HMAC (RFC 2104).  A browser offers crypto.subtle only over HTTPS and on loopback addresses.
const PRIMES = [];
for (let n = 2; PRIMES.length < 64; n++)
  if (PRIMES.every(p => n % p !== 0))
    PRIMES.push(n);

// The first 32 bits of the fraction of a root.  Integers make the result the same in every browser.
function rootFraction(prime, degree) {
  let root = 0n;
  for (let bit = 1n << 36n; bit > 0n; bit >>= 1n)
    if ((root + bit) ** degree <= BigInt(prime) << (32n * degree))
      root += bit;
  return Number(root & 0xffffffffn);
}

const INITIAL_STATE = PRIMES.slice(0, 8).map(p => rootFraction(p, 2n)), ROUND_CONSTANTS = PRIMES.map(p => rootFraction(p, 3n));
const BLOCK_BYTES = 64;
const rotate = (x, n) => x >>> n | x << (32 - n);
const utf8 = text => new TextEncoder().encode(text);
const hex = bytes => Array.from(bytes, x => x.toString(16).padStart(2, '0')).join('');

function compress(state, block) {
  const w = new Int32Array(64);
  let [a, b, c, d, e, f, g, h] = state;
  for (let i = 0; i < 64; i++) {
    if (i < 16) {
      w[i] = block.getInt32(4 * i);
    } else {
      const x = w[i - 15], y = w[i - 2];
      w[i] = w[i - 16] + (rotate(x, 7) ^ rotate(x, 18) ^ x >>> 3) + w[i - 7] + (rotate(y, 17) ^ rotate(y, 19) ^ y >>> 10);
    }
    const t1 = h + (rotate(e, 6) ^ rotate(e, 11) ^ rotate(e, 25)) + (e & f ^ ~e & g) + ROUND_CONSTANTS[i] + w[i];
    const t2 = (rotate(a, 2) ^ rotate(a, 13) ^ rotate(a, 22)) + (a & b ^ a & c ^ b & c);
    [a, b, c, d, e, f, g, h] = [(t1 + t2) | 0, a, b, c, (d + t1) | 0, e, f, g];
  }
  return [a, b, c, d, e, f, g, h].map((x, i) => (state[i] + x) | 0);
}

function sha256(bytes) {
  const padded = new Uint8Array(Math.ceil((bytes.length + 9) / BLOCK_BYTES) * BLOCK_BYTES);
  let state = INITIAL_STATE;
  padded.set(bytes);
  padded[bytes.length] = 0x80;
  new DataView(padded.buffer).setBigUint64(padded.length - 8, BigInt(8 * bytes.length));
  for (let at = 0; at < padded.length; at += BLOCK_BYTES)
    state = compress(state, new DataView(padded.buffer, at));
  return Uint8Array.from(state.flatMap(x => [x >>> 24, x >>> 16, x >>> 8, x]));
}

function hmac(key, text) {
  const block = new Uint8Array(BLOCK_BYTES);
  block.set(key.length > BLOCK_BYTES ? sha256(key) : key);
  const inner = sha256([...block.map(x => x ^ 0x36), ...utf8(text)]);
  return sha256([...block.map(x => x ^ 0x5c), ...inner]);
}

