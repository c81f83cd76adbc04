/** Checks a lease's term inside the SQL database that the lease protects. */
export * from "@quorate/client/fencing/sql";
