package api

// MaxTransactionRequests is the number of requests that a Transaction may have.
const MaxTransactionRequests = 256

// Transaction lists writes that are stored together. Each object may be written once.
type Transaction struct {
	Requests []WriteRequest `json:"requests" validate:"required"`
} // @name Transaction

// StoredWrite is the response to one request of a Transaction that was stored.
type StoredWrite struct {
	Status   int      `json:"status" validate:"required" example:"200"`
	Warnings []string `json:"warnings,omitempty"`
} // @name StoredWrite

// TransactionReport has one result for each request of a Transaction.
type TransactionReport struct {
	Results []StoredWrite `json:"results" validate:"required"`
} // @name TransactionReport
