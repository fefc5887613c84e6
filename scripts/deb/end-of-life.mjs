/** By major version: the last day with security fixes, from the release schedule of Node.js. */
const LAST_DAYS = {
  20: "2026-04-30",
  21: "2024-06-01",
  22: "2027-04-30",
  23: "2025-06-01",
  24: "2028-04-30",
  25: "2026-06-01",
  26: "2029-04-30",
};

/** The warning for a package with this version of Node.js; null while that is maintained, or newer than the table. */
export function endOfLifeWarning(version, now) {
  const lastDay = LAST_DAYS[Number.parseInt(version, 10)];
  if (lastDay === undefined || now.toISOString().slice(0, 10) <= lastDay) return null;
  return `warning: the package has Node.js ${version}, which has had no security fixes since ${lastDay}, nor has its OpenSSL. Next: make deb NODE=PATH, with a maintained build from nodejs.org`;
}
